// The Worker of the tests of counters, presence and limits: that of stores, with a clock that jumps, and
// a class with methods of its own.

import { ownStore, store } from 'kvorum/cloudflare';

import { ahead, jump } from 'ahead.js';
import worker, { Store as Base, actions } from 'store-worker.js';

/** By the id of an object: its calls, its alarms, and the queries of its member's files. */
const counts = new Map();

export class Store extends ahead(Base) {
  #counts;

  constructor(ctx, env) {
    super(ctx, env);
    const id = `${ctx.id}`;
    if (!counts.has(id)) counts.set(id, { calls: 0, alarms: 0, fileQueries: 0 });
    this.#counts = counts.get(id);
    const { sql } = ctx.storage;
    const { exec } = sql;
    sql.exec = (query, ...values) => {
      if (/kvorum_(files|pages)/.test(query)) this.#counts.fileQueries += 1;
      return exec(query, ...values);
    };
  }

  kvorumCall(...args) {
    this.#counts.calls += 1;
    return super.kvorumCall(...args);
  }

  async alarm(info) {
    await super.alarm(info);
    this.#counts.alarms += 1;
  }

  answerPingsItself() {
    this.ctx.setWebSocketAutoResponse(new globalThis.WebSocketRequestResponsePair('a', 'b'));
  }

  async vote(choice, options) {
    const etcd = ownStore(this, options);
    const watch = etcd.watch('votes/', { prefix: true });
    await watch.ready;
    const sum = await etcd.lock('ballot', () => etcd.increment(`votes/${choice}`));
    for await (const { key } of watch) return `${key} ${sum}`;
    return 'no event';
  }

  restoreFrom(from) {
    return ownStore(this).restoreArchive({ from, at: 2 });
  }
}

Object.assign(actions, {
  jump,
  counts: (env, name) => counts.get(`${env.STORES.idFromName(name)}`),
  object: (env, name, method, ...args) => env.STORES.getByName(name)[method](...args),
  unnamed: (env, name, ...args) =>
    env.STORES.get(env.STORES.idFromString(`${env.STORES.idFromName(name)}`)).vote(...args),
  release: async (env, name, ...args) =>
    (await store(env.STORES, name).resumeLock(...args)).release(),
  copy: async (env, from, to) =>
    store(env.STORES, to).restore(await store(env.STORES, from).backup()),
});

export default worker;
