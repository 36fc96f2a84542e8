// What outlasts the restart of a cluster's objects: the deadline of a link, and a removal.

import assert from 'node:assert/strict';

import { Peers } from '../lib/peers.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';

const LONG = { long: true };

/** Puts the wall clock ahead by a minute at each order. Members count by another clock. */
const AHEAD = `
  const { now } = Date;
  let leadMs = 0;
  Date.now = () => now() + leadMs;
  globalThis.count = () => (leadMs += 60_000);`;

scene('a link ends at its time, although a new leader has renewed its lease', async (stage) => {
  const peers = await Peers.start(stage, {}, { 'ahead.js': AHEAD });
  const links = [await peers.invitation(), await peers.invitation(), await peers.invitation()];
  for (let minute = 0; minute < 4; minute += 1) await peers.order('count', '1');
  await peers.order('abort', await peers.leader());
  await peers.formed();
  const ann = await peers.guest('ann', { join: links[0] });
  await peers.order('count', '1');
  await peers.order('count', '1');
  await assert.rejects(peers.guest('late', { join: links[1] }), /has expired/);
  // The leader removes the expired invitations one at a time.
  await until('no invitation', async () => !(await peers.call('cluster/member/list')).invitations);
  await until('a put of the member', () => ann.put('k', ''));
});

/** Counts the requests that the objects get from each other. */
const ACTIVITY = `
  import { Member } from 'kvorum/cloudflare/cluster';
  let events = 0;
  const { fetch } = Member.prototype;
  Member.prototype.fetch = function (request) {
    if (request.headers.has('Kvorum-Peer')) events += 1;
    return fetch.call(this, request);
  };
  globalThis.count = () => events;`;

scene(
  'a removed object says what to do, and is left alone',
  async (stage) => {
    const peers = await Peers.start(stage, {}, { 'activity.js': ACTIVITY });
    const advice = /permanently removed.*"1" has stopped.*list only the other objects in OBJECTS/;
    const hasStopped = () =>
      until('the advice', () =>
        peers
          .call('kv/range', { key: 'AA==' }, '1')
          .catch(({ message }) => ({ message }))
          .then(({ message }) => advice.test(message)),
      );
    await peers.remove('1');
    await hasStopped();
    assert.equal(await peers.order('getAlarm', '1'), 'null');

    // A new Worker asks the first object, and new peers ask it once.
    await peers.workerd.deploy();
    await peers.call('kv/put', { key: btoa('k') }).catch(({ message }) => {
      assert.doesNotMatch(message, advice);
    });
    await until('a put', () => peers.call('kv/put', { key: btoa('k') }));
    await hasStopped();
    await sleep(1000);
    const requests = await peers.order('count', '2');
    await sleep(5000);
    assert.equal(await peers.order('count', '2'), requests);
    assert.equal(await peers.order('getAlarm', '1'), 'null');
  },
  LONG,
);

/** Takes the object 3 out of `OBJECTS`. Returns a read from it, which stands in for its alarm. */
async function unlist(peers) {
  const { main, files, vars } = peers.workerd.options;
  const direct = `
    import worker from 'tested.js';
    export { Member } from 'tested.js';
    export default { fetch: (request, env) => request.headers.get('Kvorum-Member') === '3'
      ? env.MEMBER.getByName('3').fetch(request) : worker.fetch(request, env) };`;
  await peers.workerd.deploy({
    main: direct,
    files: { ...files, 'tested.js': main },
    vars: { ...vars, OBJECTS: '1,2' },
  });
  await until('a put', () => peers.call('kv/put', { key: btoa('k') }));
  return () => peers.call('kv/range', { key: 'AA==' }, '3');
}

scene(
  'an object that is no longer listed keeps its sockets, and learns of its removal',
  async (stage) => {
    const peers = await Peers.start(stage, { GUESTS: false }, { 'activity.js': ACTIVITY });
    const read = await unlist(peers);
    await until('a read', read);
    const requests = await peers.order('count', '2');
    await sleep(3000);
    assert.equal(await peers.order('count', '2'), requests);

    await peers.order('down', '3').catch(() => {});
    await peers.remove('3');
    await peers.order('up');
    await until('the advice', async () => /has stopped for good/.test(await read().catch(String)));
  },
  LONG,
);
