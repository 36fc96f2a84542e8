// Objects whose storage does what it does only on Cloudflare: it loses an alarm, fails a commit, or
// refuses all queries for a while.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { Peers } from '../lib/peers.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const DAILY_LIMIT = 'Exceeded allowed rows read in Durable Objects free tier.';

const MAIN = `
  import { ownStore } from 'kvorum/cloudflare';
  import { Store as Base, actions } from 'store-worker.js';
  export { default } from 'store-worker.js';
  const faults = {};
  actions.set = (env, name, more) => void Object.assign(faults, more);
  actions.object = (env, name, method) => env.STORES.getByName(name)[method]();

  export class Store extends Base {
    rings = 0;
    constructor(ctx, env) {
      const { storage } = ctx;
      const [getAlarm, setAlarm] = [storage.getAlarm.bind(storage), storage.setAlarm.bind(storage)];
      storage.getAlarm = async () => faults.lostAt ?? getAlarm();
      storage.setAlarm = async (at) => {
        faults.lostAt = at <= Date.now() || faults.losesAlarms ? Date.now() - 3_600_000 : undefined;
        await (faults.lostAt ? storage.deleteAlarm() : setAlarm(at));
      };
      const exec = storage.sql.exec.bind(storage.sql);
      storage.sql.exec = (...query) => {
        if (faults.refusesQueries) throw new Error('${DAILY_LIMIT}');
        return exec(...query);
      };
      super(ctx, env);
      // The platform's commit takes a while, and an answer waits for it outside of the object.
      const sync = storage.sync.bind(storage);
      storage.sync = () => (faults.failsCommit ? this.#failCommit() : sync());
    }
    #failCommit() {
      faults.failsCommit = false;
      this.ctx.abort('storage operation exceeded timeout');
    }
    async kvorumCall(...args) {
      const answer = await super.kvorumCall(...args);
      if (faults.failsCommit) this.#failCommit();
      return answer;
    }
    async alarm() {
      if (++this.rings < 3) await this.ctx.storage.setAlarm(Date.now());
    }
    countRings() {
      return this.rings || this.ctx.storage.setAlarm(Date.now()).then(() => 0);
    }
    async rollBack() {
      const failed = this.ctx.storage.transaction(async () => {
        await ownStore(this).get('k/0');
        await new Promise((resolve) => setTimeout(resolve, 5));
        throw new Error('a test rolls it back');
      });
      await failed.catch(() => {});
    }
    async writeInTransaction() {
      const etcd = ownStore(this);
      const refused = await this.ctx.storage.transaction(() => etcd.put('in', '')).catch((error) => error);
      return [refused.kind, refused.notApplied, (await etcd.put('after', '')).revision];
    }
    writeExclusively() {
      const write = () => ownStore(this).put('own', '', { ttl: 600 });
      return this.ctx.blockConcurrencyWhile(async () => (await write()).revision);
    }
    /** Reads in pages, each of which is a step. */
    readExclusively() {
      const read = () => ownStore(this).get('k/', { prefix: true, keysOnly: true });
      return this.ctx.blockConcurrencyWhile(async () => (await read()).kvs.length);
    }
  }`;

async function start(stage) {
  const worker = await readFile(new URL('store-worker.js', import.meta.url), 'utf8');
  return Stores.start(stage, { main: MAIN, files: { 'store-worker.js': worker } });
}

scene("ownStore writes nothing that the application's rollback could undo", async (stage) => {
  const outcome = await (await start(stage)).act('object', 'a', 'writeInTransaction');
  assert.deepEqual(outcome, ['FailedPrecondition', true, 2]);
});

scene('a store sets no alarm that would be lost, and renews one that is', async (stage) => {
  const stores = await start(stage);
  await until('three rings', async () => (await stores.act('object', 'a', 'countRings')) === 3);

  await stores.act('set', 'b', { losesAlarms: true });
  await stores.client('b').put('k', '', { ttl: 2 });
  await stores.act('crash', 'b');
  await stores.act('set', 'b', { losesAlarms: false });
  const watch = (await stores.connect('b')).watch('k', { revision: 2, noPut: true });
  const events = [];
  (async () => {
    for await (const { type } of watch) events.push(type);
  })().catch(() => {});
  await until('the expiry', () => events.includes('delete'));
});

scene('a copy of a write whose commit has failed is applied', async (stage) => {
  const stores = await start(stage);
  const token = await stores.token('a');
  await stores.client('a').put('first', '');
  await stores.act('set', 'a', { failsCommit: true });
  const put = () => stores.post(token, 'kv/put', { kvorum_request: '1', key: btoa('k') });
  assert.deepEqual([(await put()).status, (await put()).status], [503, 200]);
  assert.equal((await stores.client('a').get('k')).count, 1);
});

scene('a store serves again when its queries do', async (stage) => {
  const stores = await start(stage);
  await stores.act('set', 'a', { refusesQueries: true });
  await assert.rejects(stores.client('a').put('k', ''), { message: DAILY_LIMIT });
  await stores.act('set', 'a', { refusesQueries: false });
  await stores.client('a').put('k', '');
});

scene(
  "long work stays out of an application's transactions and critical sections",
  async (stage) => {
    const stores = await start(stage);
    const etcd = stores.client('a');
    for (let first = 0; first < 3000; first += 100)
      await etcd.txn({
        then: Array.from({ length: 100 }, (_, n) => ({ put: [`k/${first + n}`, ''] })),
      });
    let isAtWork = true;
    const worked = etcd.call('maintenance/defragment', {}).finally(() => (isAtWork = false));
    do {
      const calls = ['readExclusively', 'writeExclusively', 'rollBack'];
      const own = calls.map((method) => stores.act('object', 'a', method));
      const [count] = await Promise.all([...own, etcd.put('other', '', { ttl: 600 })]);
      assert.equal(count, 3000);
    } while (isAtWork);
    await worked;
    await stores.deploy();
    assert.equal((await etcd.get('', { prefix: true, countOnly: true })).count, 3002);
  },
);

scene(
  'a member that has halted fails its calls, and starts again by itself',
  async (stage) => {
    const fault = `
      import { Tables } from '/node_modules/kvorum/cloudflare/object/tables.js';
      const { create } = Tables.prototype;
      Tables.prototype.create = function () {
        return new Proxy(create.call(this), {
          get(tables, name) {
            if (globalThis.isFailing) throw new Error('${DAILY_LIMIT}');
            return typeof tables[name] === 'function' ? tables[name].bind(tables) : tables[name];
          },
        });
      };
      globalThis.count = () => (globalThis.isFailing = !globalThis.isFailing);`;
    const peers = await Peers.start(stage, {}, { 'fault.js': fault });
    const leader = await peers.leader();
    await peers.order('count', leader);
    await assert.rejects(peers.call('kv/put', { key: btoa('k') }, leader), /Exceeded allowed/);
    await peers.order('count', leader);
    await until('a put', () => peers.call('kv/put', { key: btoa('k') }, leader));
  },
  { long: true },
);
