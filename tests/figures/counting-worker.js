// The Worker that store.test.mjs measures: a store and a plain Durable Object, with counters for what
// Cloudflare bills. `POST /NAME` calls a function of `ACTIONS` with the arguments in the body.

import { DurableObject } from 'cloudflare:workers';
import { Store as Uncounted, ownStore, store } from 'kvorum/cloudflare';

const BULK_VALUE = 'b'.repeat(10_000);
const BULK_KEYS = 100;
const VALUE = 'v'.repeat(256);

// Under workerd the Worker and its objects share an isolate, and so these variables.
const counts = { written: 0, read: 0, requests: 0 };
const cursors = [];
const memories = [];

const { instantiate } = WebAssembly;
WebAssembly.instantiate = async (...args) => {
  const instance = await instantiate(...args);
  memories.push(instance.exports.memory);
  return instance;
};

/** A cursor knows its rows only when it has been read. */
function countCursors() {
  for (const { rowsWritten, rowsRead } of cursors.splice(0)) {
    counts.written += rowsWritten;
    counts.read += rowsRead;
  }
}

const counted = (Base) =>
  class extends Base {
    constructor(ctx, env) {
      const { storage } = ctx;
      const exec = storage.sql.exec.bind(storage.sql);
      storage.sql.exec = (...args) => {
        const cursor = exec(...args);
        if (cursors.push(cursor) === 1) queueMicrotask(countCursors);
        return cursor;
      };
      for (const name of ['setAlarm', 'deleteAlarm']) {
        const method = storage[name].bind(storage);
        storage[name] = (...args) => {
          counts.written += 1;
          return method(...args);
        };
      }
      super(ctx, env);
    }

    alarm() {
      counts.requests += 1;
      return super.alarm();
    }

    /** Ends the object without notice, as an eviction does. */
    evict() {
      this.ctx.abort('evicted');
    }

    databaseBytes() {
      return this.ctx.storage.sql.databaseSize;
    }
  };

export class Store extends counted(Uncounted) {
  options(name) {
    if (name === 'a reaction') return { on: { key() {} } };
    if (name === 'a reaction that puts')
      return { on: { key: () => ownStore(this).put('news', VALUE) } };
    return name === 'compacted' ? { history: 500 } : {};
  }
}

/** The object that one would write by hand. Without a rowid, an insert is one row. */
export const Plain = counted(
  class extends DurableObject {
    #hasTable = false;

    #exec(...query) {
      const { sql } = this.ctx.storage;
      if (!this.#hasTable)
        sql.exec('CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID');
      this.#hasTable = true;
      return sql.exec(...query).toArray();
    }

    put(pairs) {
      for (const pair of pairs) this.#exec('INSERT OR REPLACE INTO kv VALUES (?, ?)', ...pair);
    }

    /** A key with a deadline, and a counter, each in one statement. */
    putWithTtl(key, value, ttl) {
      this.put([[key, `${Date.now() + ttl * 1000} ${value}`]]);
    }

    increment(key) {
      const add = 'INSERT INTO kv VALUES (?, 1) ON CONFLICT DO UPDATE SET value = value + 1';
      return this.#exec(`${add} RETURNING value`, key);
    }

    range(from) {
      return this.#exec('SELECT key, value FROM kv WHERE key >= ? LIMIT 100', from);
    }

    get(key) {
      return this.#exec('SELECT value FROM kv WHERE key = ?', key);
    }
  },
);

const stubOf = (env, kind, name) => (kind === 'store' ? env.STORES : env.PLAIN).getByName(name);

/** A client and its calls take a new stub for each request, so stubs are counted. */
function clientOf({ STORES }, name) {
  const get = (...args) => {
    counts.requests += 1;
    return STORES.get(...args);
  };
  return store({ idFromName: (text) => STORES.idFromName(text), get }, name);
}

function put(env, kind, name, pairs) {
  if (kind === 'plain') return stubOf(env, kind, name).put(pairs);
  const etcd = clientOf(env, name);
  return pairs.length === 1
    ? etcd.put(...pairs[0])
    : etcd.txn({ then: pairs.map((pair) => ({ put: pair })) });
}

let lastKey = 0;
const stored = () => `read${1000 + ((lastKey * 37) % 5000)}`;
const block = () => stored().slice(0, -2);

const ACTIONS = {
  counts: () => ({
    ...counts,
    wasmBytes: memories.reduce((sum, { buffer }) => sum + buffer.byteLength, 0),
  }),
  evict: (env, kind, name) =>
    stubOf(env, kind, name)
      .evict()
      .catch(() => {}),
  databaseBytes: (env, kind, name) => stubOf(env, kind, name).databaseBytes(),
  get: (env, kind, name) =>
    (kind === 'store' ? clientOf(env, name) : stubOf(env, kind, name)).get('key1'),

  /** Each caller makes this many puts of new keys, one after the other. */
  async puts(env, kind, name, count, callers = 1) {
    await Promise.all(
      Array.from({ length: callers }, async () => {
        for (let done = 0; done < count; done += 1)
          await put(env, kind, name, [[`key${(lastKey += 1)}`, VALUE]]);
      }),
    );
  },

  /** Puts the 5,000 keys that `repeat` reads. */
  async fill(env, kind, name) {
    for (let from = 1000; from < 6000; from += 100)
      await put(
        env,
        kind,
        name,
        Array.from({ length: 100 }, (_, key) => [`read${from + key}`, VALUE]),
      );
  },

  /** Makes this many calls of one kind, one after the other. */
  async repeat(env, kind, call, count) {
    const [etcd, plain] = [clientOf(env, call), () => stubOf(env, kind, call)];
    const [ours, theirs] = {
      put: [(key) => etcd.put(key, VALUE), (key) => plain().put([[key, VALUE]])],
      'put with `ttl`': [
        (key) => etcd.put(key, VALUE, { ttl: 600 }),
        (key) => plain().putWithTtl(key, VALUE, 600),
      ],
      increment: [() => etcd.increment('n'), () => plain().increment('n')],
      get: [() => etcd.get(stored()), () => plain().get(stored())],
      'range of 100': [() => etcd.get(block(), { prefix: true }), () => plain().range(block())],
    }[call];
    for (let done = 0; done < count; done += 1)
      await (kind === 'store' ? ours : theirs)(`key${(lastKey += 1)}`);
  },

  putMegabyte: (env, kind, name, number) =>
    put(
      env,
      kind,
      name,
      Array.from({ length: BULK_KEYS }, (_, key) => [`bulk/${number}/${key}`, BULK_VALUE]),
    ),

  /** Reads all keys, and then the backup. */
  async readAll(env, name) {
    const etcd = clientOf(env, name);
    let bytes = 0;
    for await (const { value } of etcd.list()) bytes += value.length;
    await (await etcd.backup()).pipeTo(new WritableStream());
    return bytes;
  },

  overwrite: (env, name) => clientOf(env, name).put(`key${(lastKey += 1) % 100}`, VALUE),
  putWithTtl: (env, name, ttl) => clientOf(env, name).put(`key${(lastKey += 1)}`, VALUE, { ttl }),
  call: (env, name, path, request) => clientOf(env, name).call(path, request),
};

export default {
  async fetch(request, env) {
    const action = ACTIONS[new URL(request.url).pathname.slice(1)];
    return Response.json(action ? ((await action(env, ...(await request.json()))) ?? null) : null);
  },
};
