// The Worker of store-year.test.mjs. Its clock is ahead of the real one, and its bucket is a Durable
// Object, so that both outlast the process.

import { DurableObject } from 'cloudflare:workers';
import { Store as Base, ownStore, serveApi, store } from 'kvorum/cloudflare';

import { ahead, jump } from 'ahead.js';
import { metered, peaks } from 'meter.js';

export class Bucket extends DurableObject {
  async put(key, bytes, isNew) {
    if (isNew && (await this.ctx.storage.get(key))) return null;
    await this.ctx.storage.put(key, bytes);
    return {};
  }

  get(key) {
    return this.ctx.storage.get(key);
  }

  async remove(key) {
    await this.ctx.storage.delete(key);
  }

  async keys(prefix) {
    return [...(await this.ctx.storage.list({ prefix })).keys()];
  }
}

/** The methods of R2 that an archive uses. */
function bucketOf(env) {
  const stub = () => env.BUCKETS.getByName('bucket');
  return {
    put: (key, bytes, options) => stub().put(key, bytes.slice(), Boolean(options?.onlyIf)),
    async get(key) {
      const bytes = await stub().get(key);
      return bytes ? new Response(bytes) : null;
    },
    delete: (key) => stub().remove(key),
    async list({ prefix, delimiter, startAfter = '' }) {
      const keys = (await stub().keys(prefix)).filter((key) => key > startAfter);
      const directory = (key) => key.slice(0, key.indexOf('/', prefix.length) + 1);
      return delimiter
        ? { delimitedPrefixes: [...new Set(keys.map(directory))].filter(Boolean) }
        : { objects: keys.map((key) => ({ key })) };
    },
  };
}

const short = (value) => value?.slice(0, 12);

/** A page changes only the keys that are free, or have its user's name as their value. */
const allow = ({ value, previous, claims: { user } }) =>
  [value, previous].every((text) => text === undefined || text === user);

export class Store extends ahead(metered(Base)) {
  constructor(ctx, env) {
    super(ctx, { ...env, BUCKET: bucketOf(env) });
  }

  /** The name of a tenant is its number, a space, and its options in JSON. */
  options(name) {
    const options = JSON.parse(name.slice(name.indexOf(' ')));
    const on = {
      'k/': (change) => this.#react(change),
      // This reaction writes as much as its tenant does, also into a full store.
      'k/large': ({ value = '' }) => ownStore(this).put('news', value),
      'k/0': ({ type }) => type === 'put' && Promise.reject(new Error('this change is bad')),
      end: ({ type }) => type === 'put' && ownStore(this).destroy(),
    };
    const onFailure = ({ prefix, attempt }) => prefix === 'k/0' && attempt >= 2 && 'skip';
    return parseInt(name, 10) % 2 === 0
      ? { ...options, allow, on, onFailure }
      : { ...options, allow };
  }

  /** Keeps a copy of the keys from their changes alone. Each change must continue the copy, or repeat the last one. */
  async #react({ type, key, value, previous, revision }) {
    const { sql } = this.ctx.storage;
    if (Math.random() < 0.03) throw new Error('a test fails it');
    const kvs = type === 'gap' && (await ownStore(this).get(key, { prefix: true }));
    const copy = this.copied();
    if (kvs) {
      copy.keys = Object.fromEntries(kvs.kvs.map((kv) => [kv.key, short(kv.value)]));
      Object.assign(copy, { from: kvs.revision + 1, last: 0, gaps: copy.gaps + 1 });
    } else if (revision >= copy.from) {
      const isRepeated = revision === copy.last && copy.keys[key] === short(value);
      const isContinued = revision >= copy.last && copy.keys[key] === short(previous);
      // A full store may compact the previous value of a change that it keeps.
      if (!isRepeated && !isContinued && (previous !== undefined || !this.#compacts()))
        copy.faults.push({ key, revision });
      copy.keys[key] = short(value);
      copy.last = revision;
    }
    sql.exec('INSERT OR REPLACE INTO copy VALUES (1, ?)', JSON.stringify(copy));
  }

  #compacts() {
    return this.ctx.id.name.includes('"compactWhenFull":true');
  }

  copied() {
    const { sql } = this.ctx.storage;
    sql.exec('CREATE TABLE IF NOT EXISTS copy (id INTEGER PRIMARY KEY, record TEXT)');
    const [row] = sql.exec('SELECT record FROM copy');
    return row ? JSON.parse(row.record) : { keys: {}, from: 0, last: 0, gaps: 0, faults: [] };
  }

  dieAfter(rows) {
    this.rowsToLive = rows;
  }

  crash() {
    this.ctx.abort('a test ends it');
  }
}

const actions = {
  call: (env, name, method, ...args) => store(env.STORES, name)[method](...args),
  object: (env, name, method, ...args) => env.STORES.getByName(name)[method](...args),
  lock: (env, name) => store(env.STORES, name).lock('lock', () => 'held'),
  present: async (env, name, key) => void (await store(env.STORES, name).present(key, 'here')),
  acquire: async (env, name) => (await store(env.STORES, name).acquire('later', { ttl: 2 })).id,
  release: async (env, name, id) =>
    (await store(env.STORES, name).resumeLock('later', id)).release(),
  async asPage(env, name, user, path, body) {
    const request = new Request(`https://app/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    const caller = { store: name, access: 'write', claims: { user } };
    const answer = await (await serveApi(request, env.STORES, caller)).json();
    if (answer.code) throw answer;
  },
  peaks: () => peaks,
  jump,
};

export default {
  async fetch(request, env) {
    const action = actions[new URL(request.url).pathname.slice('/act/'.length)];
    try {
      return Response.json({ result: await action?.(env, ...(await request.json())) });
    } catch ({ name, code, message }) {
      return Response.json({ error: { name, code, message } });
    }
  },
};
