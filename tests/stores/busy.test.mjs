// Leases and leaders while an object does long work. Cloudflare's clock then depends on how it does it.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { Peers } from '../lib/peers.mjs';
import { rawChannel } from '../lib/raw_channel.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { sleep, until } from '../lib/until.mjs';

const LONG = { long: true };
/** The shortest that a lease can have. */
const TTL = 2;

const MAIN = `
  import { ownStore, serveApi } from 'kvorum/cloudflare';
  import worker, { Store as Base } from 'limits-worker.js';
  export default {
    fetch: (request, env) => request.url.includes('/socket/')
      ? serveApi(request, env.STORES, { secret: env.SECRET, socket: true })
      : worker.fetch(request, env),
  };
  function work() {
    for (const end = new Date().getTime() + 3; new Date().getTime() < end;);
    globalThis.reactions = (globalThis.reactions ?? 0) + 1;
  }
  export class Store extends Base {
    options(name) {
      return name === 'reacts' ? { on: { 'k/': work } } : {};
    }
    /** Returns by how much the clock is behind after a wait within a critical section. */
    async lagInSection() {
      const outside = this.kvorumCall({ store: 'a', access: 'admin' }, '/v3/lease/grant', '{"TTL":60}');
      // By then that call waits for a timer.
      await this.ctx.blockConcurrencyWhile(() => {});
      const lag = await this.ctx.blockConcurrencyWhile(async () => {
        await this.env.STORES.getByName('other').pause();
        const calledAt = new Date().getTime();
        await ownStore(this).get('k');
        return calledAt - Date.now();
      });
      return outside.then(() => lag);
    }
    pause() {
      return new Promise((resolve) => setTimeout(resolve, 200));
    }
    reactions() {
      return globalThis.reactions;
    }
  }`;

async function start(stage) {
  const worker = await readFile(new URL('limits-worker.js', import.meta.url), 'utf8');
  return Stores.start(stage, { main: MAIN, files: { 'limits-worker.js': worker } });
}

/** Puts keys with a `ttl` until the work ends, and checks that none is deleted before its time. */
async function checkLeasesDuring(etcd, work) {
  const calledAt = new Map();
  const lives = [];
  const { revision } = await etcd.get('session/');
  const watch = etcd.watch('session/', { prefix: true, revision: revision + 1 });
  const watched = (async () => {
    for await (const { type, key } of watch)
      if (type === 'delete') lives.push(Date.now() - calledAt.get(key));
  })();
  watched.catch(() => {});
  let isAtWork = true;
  const worked = work().finally(() => (isAtWork = false));
  do {
    const key = `session/${calledAt.size}`;
    calledAt.set(key, Date.now());
    await etcd.put(key, '', { ttl: TTL });
    await sleep(50);
  } while (isAtWork);
  await worked;
  await until('all keys to expire', () => lives.length === calledAt.size);
  watch.close();
  assert.deepEqual(
    lives.filter((ms) => ms < 1000 * TTL),
    [],
  );
}

scene('no ttl ends early while a store compacts and defragments', async (stage) => {
  const stores = await start(stage);
  for (let round = 0; round < 2; round += 1) await stores.act('fill', 'a', 4000, 500);
  const etcd = await stores.connect('a');
  await checkLeasesDuring(etcd, async () => {
    await etcd.compact((await etcd.status()).revision, { physical: true });
    await etcd.call('maintenance/defragment');
  });
});

scene(
  "a socket's grants share their wait for the clock",
  async (stage) => {
    const stores = await start(stage);
    await stores.act('fill', 'a', 20_000, 500);
    const channel = await rawChannel(stage, stores, 'a');
    let defragmentations = 0;
    let isGranting = true;
    const work = (async () => {
      for (; isGranting; defragmentations += 1)
        await stores.client('a').call('maintenance/defragment');
    })();
    for (let ID = 1; ID <= 800; ID += 1) channel.request('/v3/lease/grant', { ID, TTL: 600 });
    const leases = async () => (await stores.client('a').call('lease/leases')).leases?.length;
    await until('the leases', async () => (await leases()) === 800);
    isGranting = false;
    await work;
    assert.ok(defragmentations <= 2, `the grants have waited for ${defragmentations} jobs`);
  },
  LONG,
);

scene("another client's lease does not stop the clock of a critical section", async (stage) => {
  const stores = await start(stage);
  await stores.client('a').put('k', '');
  // A stopped clock lags each time. On a busy machine, a late timer can make a running one lag too.
  const isInTime = async () => (await stores.act('object', 'a', 'lagInSection')) <= 0;
  await until('a wait after which the clock is in time', isInTime);
});

scene(
  'no ttl ends early while a store makes a backup, fails to restore one, or runs reactions',
  async (stage) => {
    const stores = await start(stage);
    await stores.act('fill', 'a', 20_000, 500);
    const etcd = await stores.connect('a');
    await checkLeasesDuring(etcd, () => stores.act('restoreFrom', 'b', 'a'));
    await checkLeasesDuring(etcd, () => assert.rejects(stores.act('restoreText', 'a', 30e6)));
    await checkLeasesDuring(await stores.connect('reacts'), async () => {
      await stores.act('fill', 'reacts', 1000, 10);
      const isDone = async () => (await stores.act('object', 'reacts', 'reactions')) >= 1000;
      await until('the reactions', isDone);
    });
  },
  LONG,
);

scene(
  'a leader keeps its term while it defragments, makes a backup, and serves a new guest',
  async (stage) => {
    const peers = await Peers.start(stage);
    const etcd = peers.kvorum.connect(peers.url, { token: peers.token });
    stage.others.unshift({ end: () => etcd.close() });
    for (let first = 0; first < 24_000; first += 100) {
      const put = (_, index) => ({ put: [`k/${first + index}`, 'x'.repeat(500)] });
      await until('a write', () => etcd.txn({ then: Array.from({ length: 100 }, put) }));
    }
    const leader = await peers.leader();
    const term = async () => (await peers.call('maintenance/status', {}, leader)).raftTerm;
    const before = await term();
    for (const work of [
      () => peers.call('maintenance/defragment', {}, leader),
      async () => (await peers.post('maintenance/snapshot', {}, leader)).arrayBuffer(),
      () => peers.guest('ann'),
    ]) {
      await checkLeasesDuring(etcd, work);
      assert.equal(await term(), before, `${work}`);
    }
  },
  LONG,
);
