// Runs inside of an object: the host of a member that sleeps, with a clock of its own. It counts the
// host's timers, the rows that it reads and writes, and the memory of the module's instances.

import { SqlFiles } from '../../worker/package/cloudflare/object/files.js';
import { Tables } from '../../worker/package/cloudflare/object/tables.js';
import { Host } from '../../worker/package/host/host.js';
import { sharedInstance } from '../../worker/package/cloudflare/object/instances.js';
import { instantiate } from '../../worker/package/generated/kvorum_worker.js';
import module from '../../worker/package/generated/kvorum_worker_bg.wasm';

const CALLS = 1;
const WATCHES = 2;

const memories = [];
const instantiateModule = WebAssembly.instantiate;
WebAssembly.instantiate = async (...args) => {
  const instance = await instantiateModule(...args);
  memories.push(instance.exports.memory);
  return instance;
};

export class Sleeper {
  #sql;
  #host;
  #now = 0;
  #timers = new Set();
  #calls = new Map();
  #last = 0;
  #seen = { written: 0, read: 0, watchedBytes: 0, told: [] };

  constructor(sql) {
    this.#sql = sql;
  }

  // If `now` is null, the host has the clock and the timers of the platform.
  async start({ now, databaseBytes = 9e9, ...options }) {
    this.#now = now;
    const wasm = await sharedInstance(() => instantiate(module));
    const sql = { exec: (...args) => this.#exec(...args) };
    const files = new SqlFiles(new Tables({ sql }).create(), databaseBytes);
    const clock = {
      now: () => this.#now,
      setTimeout: (then) => this.#timers.add(then) && then,
      clearTimeout: (timer) => this.#timers.delete(timer),
    };
    const names = { cluster: 'default', member: '1', members: ['1'] };
    const all = { ...names, sleeps: true, lowMemory: true, files, clock: now && clock, ...options };
    this.#host = new Host(wasm, all, (message) => this.#hear(message));
    this.#host.run(wasm.Disk.onFiles(files));
  }

  ask(path, body) {
    return new Promise((resolve) => {
      this.#last += 1;
      this.#calls.set(this.#last, resolve);
      this.#host.ask(CALLS, this.#last, `/v3/${path}`, JSON.stringify(body));
    });
  }

  watch(create) {
    this.#host.ask(WATCHES, 0, '/v3/watch', JSON.stringify({ create_request: create }));
  }

  // Lets the member come to rest at this time, and returns what was counted since its start.
  async rest(now = this.#now) {
    this.#now = now;
    await this.#host.wake();
    return {
      ...this.#seen,
      timers: this.#timers.size,
      alarmAt: this.#host.alarmAt,
      memories: memories.map(({ buffer }) => buffer.byteLength),
    };
  }

  // Fills a database of this size with one file, without a flush. Returns the size that it has then.
  fill(databaseBytes) {
    const file = new SqlFiles(new Tables({ sql: this.#sql }).create(), databaseBytes).open('file');
    const bytes = new Uint8Array(64 * 1024).fill(1);
    try {
      for (let at = 0; ; at += bytes.length) file.write(bytes, { at });
    } catch ({ name }) {
      const unflushed = this.#sql.databaseSize;
      file.flush();
      return { name, unflushed, flushed: this.#sql.databaseSize };
    }
  }

  #exec(query, ...values) {
    const cursor = this.#sql.exec(query, ...values);
    const rows = cursor.toArray();
    this.#seen.written += cursor.rowsWritten;
    if (query.includes('FROM pages')) this.#seen.read += rows.length;
    return { toArray: () => rows };
  }

  #hear({ type, session, id, code, text }) {
    if (session === WATCHES) this.#seen.watchedBytes += text.length;
    else if (type === 'alarm' || type === 'answer') this.#seen.told.push(type);
    if (session === CALLS) this.#calls.get(id)(code === 0 ? JSON.parse(text) : { error: text });
  }
}
