// The Worker of store-unattended.test.mjs. A store's name is its kind, and perhaps options in JSON.

import { Store as Base, ownStore, readKey, serveApi, store } from 'kvorum/cloudflare';

import { ahead, jump } from 'ahead.js';

/** What reactions and alarms have noted, by the name of their store. */
const notes = {};
let isDown = false;
let afterRead = () => {};
let isRestoreStalled = false;

const soon = () => new Promise((resolve) => setTimeout(resolve, 40));

const KINDS = {
  news: (etcd, note) => ({
    on: {
      async 'notes/'({ type, value = '' }) {
        if (isDown) throw new Error('the password is hunter2');
        await etcd.put('news', value, { ttl: 1e6 });
        note(type);
      },
    },
  }),
  flood: (etcd) => ({
    on: {
      async go() {
        for (let at = 0; ; at += 1) await etcd.put(`k/${at}`, 'v'.repeat(100_000));
      },
    },
  }),
  loop: (etcd) => ({ on: { a: () => etcd.put('a', '') } }),
  unawaited: (etcd) => ({ on: { a: () => void etcd.put('a', '') } }),
  clock: (etcd, note) => ({
    on: { a: () => void setTimeout(() => etcd.put('a', '').then(() => note('tick')), 600) },
  }),
  wandering: (etcd) => ({
    on: { a: ({ revision }) => void soon().then(() => etcd.put(`a${revision}`, '')) },
  }),
  listener: (etcd, note, object) => ({ on: { a: () => object.onHandled() } }),
  // Each call lasts until the next job has arrived.
  responder: (etcd, note) => ({
    on: {
      async a({ value }) {
        await etcd.put('result', value);
        note(value);
        while (value && (await etcd.get('a')).kvs[0].value === value) await soon();
      },
    },
  }),
  failing: (etcd, note) => ({
    on: { a: ({ value }) => value === 'good' || Promise.reject(new Error('bad')) },
    onFailure({ change, attempt }) {
      note(`${change.type} ${attempt}`);
      return change.type === 'gap' && attempt === 2 && 'skip';
    },
  }),
  remote: (etcd, note, { env }) => ({ on: { a: () => store(env.STORES, 'remote').put('a', '') } }),
  pair: (etcd) => ({ on: { a: () => etcd.put('b', ''), b: () => etcd.increment('a') } }),
  fan: (etcd) => ({ on: { a: () => Promise.all([1, 2, 3].map((at) => etcd.put(`a${at}`, ''))) } }),
  blink: (etcd) => ({
    on: { a: ({ type }) => (type === 'put' ? etcd.delete('a') : etcd.put('a', '')) },
  }),
  pipeline: (etcd, note) => ({
    on: {
      'jobs/': ({ type, key }) =>
        type === 'put' && etcd.txn({ then: [{ delete: [key] }, { put: [`done/${key}`, ''] }] }),
      'done/': ({ key }) => etcd.get(key).then(() => note(key)),
    },
  }),
  timer: (etcd, note) => ({
    on: {
      async t({ type, key, expired }) {
        if (isDown) throw new Error('down');
        if (type === 'delete') note(`${key} ${expired}`);
        if (key === 'tick' && expired) await etcd.put(key, '', { ttl: 60 });
      },
    },
  }),
  queue: (etcd, note, object) => ({
    on: {
      async 'jobs/'({ key }) {
        const [job] = (await etcd.get(key)).kvs;
        if (job?.value === 'kill') object.crash();
        if (job && job.value !== 'good' && !object.env.IS_MENDED) throw new Error(job.value);
        if (job) note(key);
      },
    },
    onFailure({ prefix, change, error, attempt }) {
      if (change.value === 'stuck') throw new Error('this fails too');
      note(`${prefix} ${change.key} ${attempt} ${error.message}`);
      return attempt === 2 && 'skip';
    },
  }),
  users: (etcd, note) => ({
    on: { k: ({ value }) => etcd.get('k').catch(({ message }) => note(`${value}: ${message}`)) },
  }),
  poll: () => ({
    allow({ key, value }) {
      if (key === 'many')
        return Array.from({ length: value }, (_, at) => readKey(`${at}`)).length > 0;
      if (readKey('closed') !== undefined) return 'voting is closed';
      try {
        return readKey(`members/${readKey('room')}`, { bytes: true })?.[0] === 49;
      } catch {
        return true;
      }
    },
  }),
  brief: () => ({ allow: () => [readKey('open') === '', afterRead()][0] }),
  room: (etcd, note) => ({
    on: {
      end() {
        note('ending');
        return etcd.destroy();
      },
    },
  }),
};

export class Store extends ahead(Base) {
  note(line) {
    (notes[this.ctx.id.name] ??= []).push(line);
  }

  options(name) {
    const [kind, json = '{}'] = name.split(' ');
    return {
      ...JSON.parse(json),
      ...KINDS[kind]?.(ownStore(this), (line) => this.note(line), this),
    };
  }

  own(method, ...args) {
    return ownStore(this)[method](...args);
  }

  async enqueue(count) {
    for (let at = 0; at < count; at += 1) {
      await ownStore(this).put(`jobs/${at}`, '');
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  }

  /** Waits for the reaction after each put. */
  async putInTurn(count, isOneKey) {
    for (let at = 0; at < count; at += 1) {
      const handled = new Promise((resolve) => (this.onHandled = resolve));
      await Promise.all([ownStore(this).put(isOneKey ? 'a' : `a${at}`, ''), handled]);
      if (isOneKey) await soon();
    }
  }

  storage(method, ...args) {
    return this.ctx.storage[method](...args);
  }

  expiryRows() {
    return this.ctx.storage.sql.exec('SELECT 1 FROM kvorum_store WHERE id < 0').toArray().length;
  }

  crash() {
    this.ctx.abort('a test ends it');
  }
}

export class WithoutSuper extends Store {
  async alarm({ retryCount }) {
    this.note(`alarm ${retryCount} ${await this.ctx.storage.getAlarm()}`);
    if (retryCount === 0) throw new Error('the first attempt fails');
  }
}

export class WithSuper extends Store {
  async alarm(info) {
    await super.alarm(info);
    this.note(`alarm ${info.retryCount} ${await this.ctx.storage.getAlarm()}`);
    if (info.retryCount === 0) throw new Error('the first attempt fails');
  }
}

export class WithField extends Store {
  alarm = (info) => WithoutSuper.prototype['alarm'].call(this, info);
}

const actions = {
  jump,
  call: (env, name, method, ...args) => store(env.STORES, name)[method](...args),
  object: (env, name, method, ...args) => env.STORES.getByName(name)[method](...args),
  asRoot: (env, name, ...args) =>
    store(env.STORES, name, { user: 'root', password: 'secret' }).put(...args),
  notes: (env, name) => notes[name] ?? [],
  now: () => Date.now(),
  setDown: (env, down) => (isDown = down),
  jumpAfterRead: (env, ms) => void (afterRead = () => jump(env, [], ms)),

  async asPage(env, name, path, body) {
    const request = new Request(`https://app/v3/${path}`, { method: 'POST', body });
    const answer = await (
      await serveApi(request, env.STORES, { store: name, access: 'write' })
    ).json();
    if (answer.code) throw answer;
  },

  /** Puts a key while a restore waits for the rest of its file. */
  async putDuringRestore(env, name) {
    const etcd = store(env.STORES, name);
    const file = await new Response(await etcd.backup()).bytes();
    const { readable, writable } = new TransformStream();
    const [restored, writer] = [etcd.restore(readable), writable.getWriter()];
    await writer.write(file);
    const put = etcd.put('during', '');
    await etcd.txn({ then: [{ get: ['put'] }] });
    await Promise.all([writer.close(), restored, put]);
  },

  /** Begins a restore whose file comes, and is refused, after `endRestore`. */
  stallRestore(env, name) {
    isRestoreStalled = true;
    const pull = async (stream) => {
      while (isRestoreStalled) await new Promise((resolve) => setTimeout(resolve, 20));
      stream.close();
    };
    return store(env.STORES, name).restore(new ReadableStream({ pull }));
  },
  isRestoreStalled: () => isRestoreStalled,
  endRestore: () => (isRestoreStalled = false),

  /** Overwrites a key without a pause. Returns the size of the store's file. */
  async overwrite(env, name, writers, count, bytes) {
    const etcd = store(env.STORES, name);
    const write = async () => {
      for (let at = 0; at < count; at += 1) await etcd.put('k', 'v'.repeat(bytes));
    };
    await Promise.all(Array.from({ length: writers }, write));
    return (await etcd.status()).dbSize;
  },

  stopTimers() {
    globalThis.setTimeout = () => 0;
  },
};

export default {
  async fetch(request, env) {
    const [, route, name] = new URL(request.url).pathname.split('/');
    if (route === 'socket')
      return serveApi(request, env.STORES, { store: name, access: 'write', socket: true });
    const action = actions[name];
    try {
      return Response.json({ result: await action?.(env, ...(await request.json())) });
    } catch ({ code, message }) {
      return Response.json({ error: { code, message } });
    }
  },
};
