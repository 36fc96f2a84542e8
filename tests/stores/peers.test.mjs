// Guests of a cluster of Durable Objects, at its own address and with `TOKEN` set.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cp, readdir } from 'node:fs/promises';
import { join } from 'node:path';

import { CloseCode } from '../../worker/package/generated/constants.js';
import { ctl } from '../lib/etcdctl.mjs';
import { Peers, SECRETS } from '../lib/peers.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { startSlowLine } from '../lib/slow_line.mjs';
import { WebSocket } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const LONG = { long: true };
const CONSOLE = Buffer.from('\x05\x0a\x0b\x0a\x07default\x1a\x00');
const OFFLINE = /does not reach its cluster/;

const put = (etcd, key, value = 'v') => until(`a put of ${key}`, () => etcd.put(key, value));
const idOf = async (etcd) => (await etcd.status()).memberId;
const ctlInvite = (peers) => ctl(peers, '--auth-jwt-token', SECRETS.TOKEN, 'member', 'invite');

/** Opens a socket without the token. `ended` has its close code, and all that it has heard. */
async function stranger({ url }, headers) {
  const socket = new WebSocket(`${url.replace('http', 'ws')}/relay`, { headers });
  const heard = [];
  socket.on('message', (data) => heard.push(String(data)));
  await once(socket, 'open');
  socket.ended = once(socket, 'close').then(([code]) => ({ code, heard }));
  return socket;
}

scene('only the invited get in, and a removed guest needs a fresh invitation', async (stage) => {
  const peers = await Peers.start(stage);
  assert.equal((await fetch(`${peers.url}/invitation`)).status, 403);
  for (const path of ['/attach', '/guest', '/peer', '/kvorum/v3/kv/range']) {
    const socket = new WebSocket(peers.url.replace('http', 'ws') + path);
    await assert.rejects(once(socket, 'open'), /40[14]/);
  }
  const link = await peers.invitation();
  const forged = link.replace(/join=..../, 'join=0000');
  await assert.rejects(peers.guest('forger', { join: forged }), /revoked, is used up/);
  const ann = await peers.guest('ann', { join: link });
  await put(ann, 'k');
  await assert.rejects(peers.guest('late', { join: link }), /revoked, is used up/);
  const [asConsole, large] = [await stranger(peers), await stranger(peers)];
  asConsole.send(CONSOLE);
  large.send(Buffer.alloc(64 * 1024 + 1));
  const { code, heard } = await asConsole.ended;
  assert.deepEqual([code, heard.length], [CloseCode.Uninvited, 1]);
  assert.deepEqual(await large.ended, { code: CloseCode.TooLarge, heard: [] });

  const id = await idOf(ann);
  await ann.close();
  await peers.remove('ann');
  await assert.rejects(peers.guest('ann', { join: link }), /permanently removed/);
  const again = await peers.guest('ann', { join: await peers.invitation() });
  assert.notEqual(await idOf(again), id);
  assert.equal((await again.get('k')).count, 1);
});

scene('a guest reads its copy offline, catches up, comes back, and leaves', async (stage) => {
  const peers = await Peers.start(stage);
  let asked = 0;
  const options = { offline: true, join: () => ((asked += 1), peers.invitation()) };
  const first = await peers.guest('ann', options);
  await put(first, 'a');
  await put(first, 'z');
  await first.close();
  await peers.workerd.kill();

  const etcd = await peers.guest('ann', options);
  assert.equal((await etcd.get('a', { serializable: true })).count, 1);
  await assert.rejects(etcd.get('a'), OFFLINE);
  await assert.rejects(etcd.put('a', 'lost'), { message: OFFLINE, notApplied: true });
  await assert.rejects(peers.kvorum.leave(etcd), OFFLINE);
  let status;
  const live = etcd.live('a', { onStatus: (newest) => (status = newest) });
  live.subscribe(() => {});
  const shows = (value, connected) =>
    until(value, () => live.value[0].value === value && status.connected === connected);
  await shows('v', false);
  await peers.workerd.run();
  await until('a put', () => peers.call('kv/put', { key: btoa('a'), value: btoa('new') }));
  await shows('new', true);
  assert.equal(asked, 1);

  const id = await idOf(etcd);
  await peers.remove('ann');
  await until('a new member', async () => (await idOf(etcd)) !== id);
  await put(etcd, 'a', 'back');
  await shows('back', true);
  const last = Promise.all(['1', '2', '3'].map((value) => etcd.put('a', value)));
  await until('the guest to leave', () => peers.kvorum.leave(etcd).then(() => true));
  await last;
  assert.equal((await peers.members()).length, 3);
  assert.deepEqual(await readdir(join(stage.dir, 'ann')), []);
});

scene(
  'guests and servers go on while any object is down',
  async (stage) => {
    const peers = await Peers.start(stage);
    const link = await peers.invitation();
    const server = peers.kvorum.connect((await peers.server('srv', link)).url);
    const clients = [await peers.guest('ann'), server];
    await put(server, 'k');
    assert.ok((await peers.members()).find(({ name }) => name === 'srv').isLearner);
    const late = await peers.server('late', link);
    assert.equal((await late.ended)[0], 1);
    assert.match(late.log, /cannot join: the invitation/);
    for (const name of ['1', '2', '3']) {
      await peers.order('down', name);
      clients.push(await peers.guest(`without-${name}`));
      for (const etcd of clients) await put(etcd, name);
      await peers.order('up');
      await peers.formed();
    }
    assert.equal((await peers.hashes(clients)).size, 1);
  },
  LONG,
);

scene(
  'strangers displace only each other, and do not stay',
  async (stage) => {
    const peers = await Peers.start(stage);
    const other = await stranger(peers, { 'CF-Connecting-IP': '192.0.2.1' });
    const flood = await Promise.all(Array.from({ length: 70 }, () => stranger(peers)));
    await put(await peers.guest('ann'), 'k');
    assert.deepEqual(await other.ended, { code: CloseCode.Slow, heard: [] });
    const ends = await Promise.all(flood.map(({ ended }) => ended));
    assert.ok(ends.some(({ code }) => code === CloseCode.Full));
  },
  LONG,
);

scene(
  'a cluster stays closed by default, and a join says so',
  async (stage) => {
    const peers = await Peers.start(stage, { GUESTS: null });
    await assert.rejects(ctlInvite(peers), /set its variable GUESTS/);
    await assert.rejects(stranger(peers), /401/);
    const link = `${peers.url}/#join=${'0'.repeat(32)}`;
    await assert.rejects(peers.guest('ann', { join: link, offline: true }), /has GUESTS set/);
    const own = await peers.kvorum.open({ listen: 'http://127.0.0.1:0' });
    await assert.rejects(ctl(own, 'member', 'invite'), /has no relay/).finally(() => own.close());
  },
  LONG,
);

scene(
  "the cluster's quota and history count, and not a guest's",
  async (stage) => {
    const peers = await Peers.start(stage, { QUOTA_BYTES: 100_000, HISTORY: '1s' });
    const small = await peers.guest('small', { quotaBytes: 1000 });
    const large = await peers.guest('large', { join: await ctlInvite(peers) });
    await assert.rejects(small.put('k', 'v'.repeat(2000)), /space exceeded/);
    const { revision } = await put(large, 'k');
    await put(large, 'k');
    await until('a compaction', async () => {
      await peers.order('alarm', await peers.leader());
      return large.get('k', { revision }).then(
        () => false,
        ({ message }) => /compacted/.test(message),
      );
    });
    assert.equal((await peers.call('maintenance/alarm')).alarms, undefined);
    await assert.rejects(large.put('k', 'v'.repeat(200_000)), /space exceeded/);
  },
  LONG,
);

scene(
  'with users, the Worker still invites, and nothing is read offline',
  async (stage) => {
    const peers = await Peers.start(stage);
    await peers.call('auth/user/add', { name: 'root', password: 'secret' });
    await peers.call('auth/user/grant', { user: 'root', role: 'root' });
    await peers.call('auth/enable');
    const options = { offline: true, user: 'root', password: 'secret' };
    await peers.kvorum.leave(await peers.guest('without-login'));
    const etcd = await peers.guest('ann', options);
    await put(etcd, 'k');
    await peers.workerd.kill();
    const fails = (one) => assert.rejects(one.get('k', { serializable: true }), OFFLINE);
    await until('reads to fail', () => fails(etcd).then(() => true));
    await etcd.close();
    await fails(await peers.guest('ann', options));
  },
  LONG,
);

scene(
  'the last guest of a server comes back after its removal',
  async (stage) => {
    const [server] = await stage.servers(['a'], { shortTimeouts: true });
    const peers = await Peers.start(stage);
    const operator = peers.kvorum.connect(server.url);
    const options = { join: () => operator.invite() };
    const etcd = await peers.guest('ann', options);
    const ID = await idOf(etcd);
    await etcd.close();
    await operator.call('cluster/member/remove', { ID });
    const again = await peers.guest('ann', options);
    assert.notEqual(await idOf(again), ID);
    await again.close();
    await assert.rejects(peers.guest('ann', { join: await peers.invitation() }), /another cluster/);
  },
  LONG,
);

scene(
  'tabs share one guest, which comes back after a removal, and leaves',
  async (stage) => {
    stage.expects(...HUB_GONE, /404/);
    const peers = await Peers.start(stage);
    const { project } = peers.workerd;
    await cp(join(project.dir, 'node_modules/kvorum'), join(project.dir, 'public/lib'), {
      recursive: true,
    });
    await project.write('public/index.html', '<title>empty</title>');
    const browser = await stage.browser(peers);
    const pages = [];
    let asked = 0;
    while (pages.length < 2) {
      const { page } = await browser.open('/');
      await page.exposeFunction('join', () => ((asked += 1), peers.invitation()));
      await page.evaluate(`import('/lib/browser/index.js').then(async (module) => {
      window.kvorum = module;
      window.etcd = await kvorum.open({ dir: 'd', name: 'ann', join: () => join(), offline: true });
    })`);
      pages.push(page);
    }
    const id = (page) =>
      until('an ID', () => page.evaluate('etcd.status().then((it) => it.memberId)'));
    const first = await id(pages[0]);
    assert.deepEqual([await id(pages[1]), asked], [first, 1]);
    await peers.remove('ann');
    await until('a new member', async () => (await id(pages[0])) !== first);
    for (const page of pages) await until('a put', () => page.evaluate("etcd.put('k', 'v')"));
    await pages[0].evaluate('kvorum.leave(etcd)');
    await assert.rejects(pages[1].evaluate("etcd.get('k')"), /deleted|closed/);
    assert.deepEqual([(await peers.members()).length, asked], [3, 2]);
  },
  LONG,
);

scene(
  'a teacher invites a student in the web UI of the package',
  async (stage) => {
    const peers = await Peers.start(stage);
    const teacher = await (await stage.browser(peers)).open(`/kvorum/?token=${SECRETS.TOKEN}`);
    await teacher.member('1', { role: /leader|follower/ });
    await teacher.page.getByRole('button', { name: 'Invite', exact: true }).click();
    await teacher.page.getByRole('button', { name: 'Make a link' }).click();
    const link = `${await teacher.page.inputValue('[data-field=invitation]')}&member=bo`;
    const browser = await stage.browser(peers);
    const student = await browser.open(link);
    await student.member('bo', { role: 'follower' });
    await student.member(await peers.leader(), { role: 'leader' });
    await student.put('from', 'a student');
    await teacher.row('from', 'a student');
    await student.close();
    const again = await browser.open('/kvorum/');
    await again.row('from', 'a student');
    await again.member(await peers.leader(), { role: 'leader' });
  },
  LONG,
);

scene(
  'a guest whose leave has had no answer does not come back',
  async (stage) => {
    const peers = await Peers.start(stage);
    const line = await startSlowLine(stage, 1e7, new URL(peers.url).port, 0);
    const link = async () => (await peers.invitation()).replace(peers.url, line.url);
    const etcd = await peers.guest('ann', { join: link });
    line.down.drops = true;
    await assert.rejects(peers.kvorum.leave(etcd));
    line.down.drops = false;
    await until(
      'the copy to go',
      async () => !(await readdir(join(stage.dir, 'ann'))).includes('ann'),
    );
    await assert.rejects(etcd.get('k'), /permanently removed/);
    assert.equal((await peers.members()).length, 3);
  },
  LONG,
);
