// The Worker of store-year.test.mjs. Its clock is ahead of the real one, and its bucket is a Durable
// Object, so that both outlast the process.

import { DurableObject } from 'cloudflare:workers';
import { Store as Base, store } from 'kvorum/cloudflare';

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

export class Store extends ahead(metered(Base)) {
  constructor(ctx, env) {
    super(ctx, { ...env, BUCKET: bucketOf(env) });
  }

  /** The name of a tenant is its number, a space, and its options in JSON. */
  options(name) {
    return JSON.parse(name.slice(name.indexOf(' ')));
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
