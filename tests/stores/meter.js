// Runs in a Worker, and measures what Cloudflare limits and workerd does not. An excess is logged,
// which fails the test. The clock stands still while code runs, so work is counted in rows of SQLite.

const MIB = 1024 * 1024;
const LIMITS = {
  wasmBytes: 48 * MIB,
  /** Between two timers or events: other calls wait for this work. */
  stepRows: 10_000,
  /** Between two incoming events of an object: the platform allows 30 s of CPU for this work. */
  eventRows: 400_000,
  rowBytes: 2_000_000,
  attachmentBytes: 16_384,
  rpcBytes: 32 * MIB,
};

/** The highest figures so far. */
export const peaks = Object.fromEntries(Object.keys(LIMITS).map((name) => [name, 0]));
const memories = [];
let stepRows = 0;

function note(name, figure) {
  if (figure > LIMITS[name] && peaks[name] <= LIMITS[name])
    console.error(
      new Error(`OVER A LIMIT: ${name} is ${figure}, and may be ${LIMITS[name]}`).stack,
    );
  peaks[name] = Math.max(peaks[name], figure);
}

const { instantiate } = WebAssembly;
WebAssembly.instantiate = async (...args) => {
  const instance = await instantiate(...args);
  const { memory } = instance.exports;
  memories.push(globalThis.WeakRef ? new WeakRef(memory) : { deref: () => memory });
  return instance;
};

/** Older dates have no `WeakRef`, which tells garbage. There only the largest instance counts. */
function wasmBytes() {
  const sizes = memories.map((memory) => memory.deref()?.buffer.byteLength ?? 0);
  return globalThis.WeakRef ? sizes.reduce((sum, size) => sum + size, 0) : Math.max(0, ...sizes);
}

let mustCollect = false;
function beginStep() {
  stepRows = 0;
  // `deref` keeps its target until the end of the step, so the collection comes first in the next.
  if (mustCollect) globalThis.gc();
  const bytes = wasmBytes();
  mustCollect = !mustCollect && bytes > peaks.wasmBytes;
  if (!mustCollect) note('wasmBytes', bytes);
}

const { setTimeout } = globalThis;
globalThis.setTimeout = (then, ms, ...args) =>
  setTimeout(() => {
    beginStep();
    then(...args);
  }, ms);

const { serializeAttachment } = WebSocket.prototype;
WebSocket.prototype.serializeAttachment = function (value) {
  // A store turns the platform's refusal into an error of its own, so only accepted ones count.
  serializeAttachment.call(this, value);
  note('attachmentBytes', new TextEncoder().encode(JSON.stringify(value)).length);
};

const sizeOf = (value) => value?.byteLength ?? value?.length ?? 0;

/** Extends a class of stores by the measurements. */
export function metered(Base) {
  class Metered extends Base {
    eventRows = 0;
    /** The rows after which the object is ended, as the platform ends one at its limit of CPU. */
    rowsToLive = Infinity;

    constructor(ctx, env) {
      const { getAlarm } = ctx.storage;
      super(ctx, env);
      // Tests look at the object's alarm, and not at that of the subclass.
      ctx.storage.getAlarm = getAlarm;
      const { sql } = ctx.storage;
      const exec = sql.exec.bind(sql);
      sql.exec = (query, ...values) => {
        for (const value of values) note('rowBytes', sizeOf(value));
        const cursor = exec(query, ...values);
        const rows = cursor.toArray();
        const count = Math.max(cursor.rowsRead, cursor.rowsWritten);
        note('stepRows', (stepRows += count));
        note('eventRows', (this.eventRows += count));
        if ((this.rowsToLive -= count) < 0) ctx.abort('the limit of CPU time');
        return Object.assign(rows, { toArray: () => rows, one: () => rows[0] });
      };
    }

    alarm(info) {
      beginStep();
      this.eventRows = 0;
      return super.alarm(info);
    }
  }
  const events = Object.getOwnPropertyNames(Base.prototype).filter((name) =>
    /^(kvorum|webSocket|fetch$)/.test(name),
  );
  for (const name of events) {
    Metered.prototype[name] = async function (...args) {
      beginStep();
      this.eventRows = 0;
      const result = await Base.prototype[name].apply(this, args);
      for (const text of [...args, result?.text]) note('rpcBytes', 2 * sizeOf(text));
      return result;
    };
  }
  return Metered;
}
