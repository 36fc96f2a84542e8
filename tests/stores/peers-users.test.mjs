// The members of a cluster of Durable Objects by user, and the Worker's own client.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { Peers } from '../lib/peers.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const ANN = 'Änn/~*|@example.com';

scene("the Worker lists members by user, and removes a user's devices", async (stage) => {
  const peers = await Peers.start(stage);
  const device = (name, user, options) =>
    peers.guest(name, { join: () => peers.invitation(user), ...options });
  await device('laptop', ANN);
  await (await device('laptop2', 'bo', { name: 'laptop' })).close();
  let isKnown = true;
  const refusable = () => (isKnown ? peers.invitation(ANN) : Promise.reject(new Error('no')));
  const phone = await device('phone', ANN, { name: undefined, join: refusable, offline: true });
  const bo = await device('laptop2', 'bo', { name: 'laptop' });
  let state;
  phone.live('k', { onStatus: (status) => ({ state } = status) }).subscribe(() => {});
  const listed = await peers.act('users');
  assert.deepEqual([listed[ANN].length, listed.bo[0].name], [2, 'bo~laptop']);
  assert.equal((await bo.members()).filter(({ user }) => user === ANN).length, 2);

  isKnown = false;
  const open = await peers.invitation('cy');
  const removed = await peers.act('removeUser', ANN);
  assert.deepEqual(removed.map(({ id }) => id).sort(), listed[ANN].map(({ id }) => id).sort());
  await until('the news', () => state === 'removed');
  await assert.rejects(phone.put('k', ''), { notApplied: true });
  const late = { dir: join(stage.dir, 'late'), join: open };
  await assert.rejects(peers.kvorum.open(late), { kind: 'InvitationExpired' });

  await peers.guest('old', { join: await peers.invitation() });
  assert.equal((await peers.act('users')).null[0].name, 'old');
  await device('tablet', 'cy', { join: await peers.invitation('cy') });
  const { kind, message } = await peers.act('removeUser', 'cy');
  assert.equal(kind, 'FailedPrecondition');
  assert.match(message, /no label.*\["old"\]/);
  assert.equal((await peers.act('users')).cy, undefined);
  assert.deepEqual(await peers.act('removeUser', 'dee', { keep: ['old'] }), []);
  assert.equal((await peers.act('removeUser', null))[0].name, 'old');

  await peers.act('put', 'k');
  assert.equal((await bo.get('k')).kvs[0].value, 'by the Worker');
  await peers.call('auth/user/add', { name: 'root', password: 'secret' });
  await peers.call('auth/user/grant', { user: 'root', role: 'root' });
  await peers.call('auth/enable');
  assert.ok((await peers.act('put', 'k', { user: 'root', password: 'secret' })).revision);
  assert.ok((await peers.act('removeUser', 'bo')).length > 0);
});
