// A guest of a real server, on a line that fails. guest-day.test.mjs has the times.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { ctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { fill, startSlowLine } from '../lib/slow_line.mjs';
import { sleep, until } from '../lib/until.mjs';
import { kvorum } from './installed.mjs';

async function start(stage) {
  const [server] = await stage.servers(['a'], { shortTimeouts: true });
  const line = await startSlowLine(stage, 1e7, new URL(server.url).port, 0);
  const invite = async () =>
    (await ctl(server, 'member', 'invite')).trim().replace(server.url, line.url);
  const open = async (options) => {
    const dir = join(stage.dir, 'guest');
    const etcd = await kvorum.open({ dir, join: invite, offline: true, ...options });
    stage.others.unshift({ end: () => etcd.close() });
    return etcd;
  };
  const operator = kvorum.connect(server.url);
  return { server, line, invite, open, operator };
}

function view(etcd) {
  const shown = { statuses: [] };
  const onStatus = (status) => shown.statuses.push(Object.assign(shown, { status }).status);
  etcd
    .live('n/', { prefix: true, onStatus, onEnd: (error) => (shown.end = error) })
    .subscribe((kvs) => (shown.values = kvs.map(({ value }) => value).join('')));
  shown.is = (state) => until(state, () => shown.status?.state === state);
  return shown;
}

scene('the copy shows first, and a put waits while the guest catches up', async (stage) => {
  const { server, line, open, operator } = await start(stage);
  const first = await open();
  await first.put('n/a', 'old');
  await first.close();
  await fill(server.url, 1_000_000);
  await operator.put('n/a', 'new');
  line.down.drops = true;
  const etcd = await open();
  const shown = view(etcd);
  await until('the copy', () => shown.values === 'old');
  await shown.is('connecting');
  const [read, write] = [etcd.get('n/a'), etcd.put('n/b', '!')];
  Object.assign(line, { bytesPerSecond: 500_000 }).down.drops = false;
  line.cut(true);
  line.cut(false);
  const [{ kvs }] = await Promise.all([read, write]);
  assert.equal(kvs[0].value, 'new');
  await shown.is('connected');
  assert.ok(shown.statuses.some(({ state, progress }) => state === 'catching-up' && progress));
  assert.match(shown.values, /^new/);
  assert.equal((await operator.get('n/b')).kvs[0].version, 1);
});

scene('an interactive guest shows its writes, and applies them in order later', async (stage) => {
  const { line, open, operator } = await start(stage);
  const etcd = await open({ interactive: true });
  const shown = view(etcd);
  await shown.is('connected');
  line.cut(true);
  await shown.is('connecting');
  const writes = [...'cabac'].map((key, place) => etcd.put(`n/${key}`, `${place}`));
  await until('the writes to show', () => shown.values === '324' && shown.status.pending === 5);
  line.cut(false);
  await writes[0];
  // A later write waits only for those of its own key.
  const other = etcd.put('n/d', '');
  writes.push(etcd.put('n/c', 'last'));
  const revisions = (await Promise.all(writes)).map(({ revision }) => revision);
  assert.deepEqual(
    revisions,
    revisions.toSorted((a, b) => a - b),
  );
  assert.ok((await other).revision < revisions[4]);
  assert.equal((await operator.get('n/a')).kvs[0].version, 2);

  line.cut(true);
  await shown.is('connecting');
  const unsent = [etcd.put('n/x', ''), etcd.put('n/y', '')];
  await Promise.all([
    ...unsent.map((it) => assert.rejects(it, { notApplied: true })),
    etcd.close(),
  ]);
});

scene('a write into a dead socket applies once, unless its signal ends it', async (stage) => {
  const { line, open, operator } = await start(stage);
  const etcd = await open();
  await etcd.put('n/first', '');
  line.silence();
  const canceled = new AbortController();
  const gone = etcd.put('n/gone', '', { signal: canceled.signal });
  const writes = [etcd.put('n/a', ''), etcd.increment('count')];
  await sleep(100);
  canceled.abort();
  await assert.rejects(gone, { name: 'AbortError' });
  const [{ revision }, count] = await Promise.all(writes);
  const [note] = (await operator.get('n/a')).kvs;
  assert.deepEqual([note.version, note.modRevision, count], [1, revision, 1]);
  assert.equal((await operator.get('n/gone')).count, 0);
});

scene(
  'only with interactive does a sent write wait for more than a minute',
  async (stage) => {
    const { line, open, operator } = await start(stage);
    const plain = await open({ dir: join(stage.dir, 'plain') });
    const interactive = await open({ interactive: true });
    line.down.drops = true;
    const writes = [plain.put('n/a', ''), interactive.put('n/b', '')];
    await assert.rejects(writes[0], { kind: 'Timeout', notApplied: false });
    await sleep(2000);
    line.down.drops = false;
    const { revision } = await writes[1];
    const [note] = (await operator.get('n/b')).kvs;
    assert.deepEqual([note.version, note.modRevision], [1, revision]);
  },
  { long: true },
);

scene(
  'an increment whose read times out waits with interactive, and is otherwise not applied',
  async (stage) => {
    const { line, open } = await start(stage);
    const plain = await open({ dir: join(stage.dir, 'plain') });
    const interactive = await open({ interactive: true });
    line.down.drops = true;
    const count = interactive.increment('count');
    await assert.rejects(plain.increment('count'), { notApplied: true });
    await sleep(2000);
    line.down.drops = false;
    assert.equal(await count, 1);
  },
  { long: true },
);

scene(
  'a guest writes and renews its lease while it lags',
  async (stage) => {
    const { line, open, operator } = await start(stage);
    const etcd = await open({ interactive: true });
    const shown = view(etcd);
    const lease = await etcd.lease(300);
    line.bytesPerSecond = 50_000;
    // The line always has four to five seconds of data before it.
    let [hasEnded, sentBytes] = [false, line.down.bytes];
    const flow = (async () => {
      while (!hasEnded) {
        const hasRoom = sentBytes - line.down.bytes < 200_000;
        await (hasRoom ? operator.put('picture', 'x'.repeat(20_000)) : sleep(50));
        if (hasRoom) sentBytes += 20_400;
      }
    })();
    try {
      await shown.is('catching-up');
      const signal = AbortSignal.timeout(60_000);
      await etcd.put('n/a', '', { signal });
      await etcd.call('lease/keepalive', { ID: lease.id }, { signal });
      assert.equal(shown.status.state, 'catching-up');
    } finally {
      hasEnded = true;
      await flow;
    }
  },
  { long: true },
);

scene(
  'a sent write of an interactive guest fails once its relay turns it away',
  async (stage) => {
    const { line, invite, open, operator } = await start(stage);
    const etcd = await open({ join: await invite(), interactive: true });
    const ID = (await etcd.status()).memberId;
    line.silence();
    line.down.drops = true;
    const write = etcd.put('n/a', '', { signal: AbortSignal.timeout(60_000) });
    await operator.call('cluster/member/remove', { ID });
    line.down.drops = false;
    await assert.rejects(write, { name: 'EtcdError', notApplied: false });
  },
  { long: true },
);

scene(
  'writes that close() gives up say notApplied only if that is certain',
  async (stage) => {
    const { line, open, operator } = await start(stage);
    const etcd = await open({ interactive: true });
    const lease = await etcd.lease(300);
    const leases = async () =>
      (await operator.call('lease/leases')).leases?.map(({ ID }) => ID) ?? [];
    const before = await leases();
    line.down.drops = true;
    const failures = [
      assert.rejects(lease.revoke(), { notApplied: false }),
      assert.rejects(etcd.put('n/a', '', { ttl: 300 }), { notApplied: true }),
    ];
    await until('the revocation and the grant', async () => {
      const now = await leases();
      return !now.includes(lease.id) && now.some((id) => !before.includes(id));
    });
    await Promise.all([...failures, etcd.close()]);
    assert.equal((await operator.get('n/a')).count, 0);
  },
  { long: true },
);

scene('the first put after a removal succeeds, by a function or a new link', async (stage) => {
  const { invite, open, operator } = await start(stage);
  // The server takes newcomers only while it has an open invitation or a guest.
  const links = [await invite(), await invite(), await invite()];
  let etcd = await open({ join: links[0] });
  for (const join of [links[1], () => links[2]]) {
    const ID = (await etcd.status()).memberId;
    await etcd.close();
    await operator.call('cluster/member/remove', { ID });
    etcd = await open({ join });
    await etcd.put('n/a', '');
    assert.notEqual((await etcd.status()).memberId, ID);
  }
});

scene('a guest says that it is removed, or that its cluster is replaced', async (stage) => {
  const { server, invite, open, operator } = await start(stage);
  await invite();
  const removed = await open({ dir: join(stage.dir, 'removed'), join: await invite() });
  const shown = view(removed);
  await operator.call('cluster/member/remove', { ID: (await removed.status()).memberId });
  await shown.is('removed');
  await assert.rejects(removed.put('k', ''), { kind: 'MemberRemoved', notApplied: true });

  await (await open()).close();
  await server.kill();
  await rm(server.dir, { recursive: true });
  await server.start();
  await until('an invitation', invite);
  const etcd = await open({ interactive: true });
  const replaced = view(etcd);
  await assert.rejects(etcd.put('k', ''), { kind: 'ClusterReplaced', notApplied: true });
  await replaced.is('replaced');
});

scene('a put outlasts a failed first attempt, and ends without an invitation', async (stage) => {
  const { line, invite, open, operator } = await start(stage);
  const link = await invite();
  await (await open({ join: link })).close();
  line.cut(true);
  const etcd = await open({ join: link });
  const put = etcd.put('k', '');
  await sleep(500);
  line.cut(false);
  await put;
  const ID = (await etcd.status()).memberId;
  await etcd.close();
  await operator.call('cluster/member/remove', { ID });
  const removed = await open({ join: link, interactive: true });
  await assert.rejects(removed.put('k', ''), { notApplied: true });
});

scene('a guest that leaves ends its views before it deletes its copy', async (stage) => {
  const { open } = await start(stage);
  const [etcd, dir] = [await open(), join(stage.dir, 'guest')];
  const lists = etcd.live('n/', { prefix: true })[Symbol.asyncIterator]();
  await lists.next();
  const end = lists.next().then(({ done }) => [done, readdirSync(dir).length > 0]);
  await kvorum.leave(etcd);
  assert.deepEqual([await end, await readdir(dir)], [[true, true], []]);
});

scene('a refused join leaves its directory free', async (stage) => {
  const { open } = await start(stage);
  await open({ dir: join(stage.dir, 'other'), name: 'ann' });
  await assert.rejects(open({ name: 'bo', join: () => Promise.reject(new Error('who?')) }), /who/);
  await assert.rejects(open({ name: 'ann' }), { kind: 'NameTaken' });
  await (await open({ name: 'ann-2' })).close();
  await assert.rejects(open({ name: 'cy' }), /that of member ann-2/);
});

const foldersIn = async (dir) =>
  (await readdir(dir, { withFileTypes: true })).filter((entry) => entry.isDirectory());

scene('a removed guest deletes its copy, and its link does not bring it back', async (stage) => {
  const { server, open, operator } = await start(stage);
  const link = await kvorum.connect(server.url).invite({ uses: 9 });
  const dir = join(stage.dir, 'guest');
  for (const isRunning of [true, false]) {
    const etcd = await open({ join: link, name: 'ann', offline: false });
    const ID = (await etcd.status()).memberId;
    if (!isRunning) await etcd.close();
    await operator.call('cluster/member/remove', { ID });
    if (isRunning) await until('the deletion', async () => (await foldersIn(dir)).length === 0);
    await etcd.close();
    for (let count = 0; count < 2; count += 1)
      await assert.rejects(open({ join: link, offline: false }), { kind: 'MemberRemoved' });
    assert.deepEqual(await foldersIn(dir), []);

    // A crash has cut the deletion off.
    await mkdir(join(dir, 'ann'));
    for (const file of ['ann/store-00000001', 'deleting-copy'])
      await writeFile(join(dir, file), '');
    await assert.rejects(open({ join: link }), { kind: 'MemberRemoved' });
    assert.deepEqual(await foldersIn(dir), []);
    await rm(dir, { recursive: true });
  }
});

scene('a guest keeps its copy if --force-new-cluster has removed it', async (stage) => {
  const { server, open } = await start(stage);
  const link = await kvorum.connect(server.url).invite({ uses: 9 });
  await (await open({ join: link, name: 'ann' })).close();
  await server.kill();
  server.flags = ['--force-new-cluster'];
  await server.start();
  await until('an invitation', () => ctl(server, 'member', 'invite'));
  await assert.rejects(open({ join: link, offline: false }), { kind: 'RemovedAfterRollback' });
  // A new invitation does not replace the copy either.
  await assert.rejects(open({ offline: false }), { kind: 'RemovedAfterRollback' });
  assert.equal((await foldersIn(join(stage.dir, 'guest'))).length, 1);
});

scene("a guest's presences and locks end when it returns as another user", async (stage) => {
  const { invite, open, operator } = await start(stage);
  let user = 'ann';
  const etcd = await open({ join: async () => `${await invite()}&user=${user}` });
  const idOf = async () => (await etcd.status()).memberId;
  const returnAs = async (next) => {
    const ID = await idOf();
    user = next;
    await operator.call('cluster/member/remove', { ID });
    await until('a new member', async () => (await idOf()) !== ID);
    await etcd.put('k', '');
  };
  const presence = await etcd.namespace('n/').present('ann', '', { ttl: 600 });
  const leadership = await etcd.campaign('leader', 'ann', { ttl: 600 });
  const lease = await etcd.lease(600);
  const work = async ({ signal }) => {
    const signals = [presence.signal, leadership.signal, signal];
    const kinds = () => signals.map(({ reason }) => reason?.kind);
    await returnAs('ann');
    assert.deepEqual(kinds(), [undefined, undefined, undefined]);
    await lease.timeToLive();
    await returnAs('bo');
    assert.deepEqual(kinds(), ['UserChanged', 'LockLost', 'LockLost']);
    await assert.rejects(lease.timeToLive(), { kind: 'UserChanged' });
    user = 'checked';
  };
  await assert.rejects(etcd.lock('lock', work, { ttl: 600 }), { kind: 'LockLost' });
  assert.equal(user, 'checked');
  assert.equal((await etcd.present('bo', '')).signal.aborted, false);
});

scene("a removed guest's unsent writes apply only as the same user", async (stage) => {
  const { invite, open, operator } = await start(stage);
  await invite();
  for (const interactive of [false, true]) {
    const linkOf = async (user) => (await invite()) + (user && `&user=${user}`);
    let link = linkOf('');
    const dir = join(stage.dir, `${interactive}`);
    const etcd = await open({ dir, join: () => link, interactive });
    const shown = view(etcd);
    let last = '';
    for (const user of ['', 'ann', 'ann', 'bo', '']) {
      await shown.is('connected');
      let logIn;
      link = new Promise((resolve) => (logIn = resolve));
      await operator.call('cluster/member/remove', { ID: (await etcd.status()).memberId });
      await shown.is('removed');
      const writes = Promise.allSettled([
        etcd.put('k', ''),
        etcd.put('k', '', { ttl: 600 }),
        etcd.stm((tx) => tx.get('k').then(() => tx.put('k', ''))),
      ]);
      logIn(linkOf(user));
      const refusal = user === last ? [undefined, undefined] : ['UserChanged', true];
      for (const { reason } of await writes)
        assert.deepEqual([reason?.kind, reason?.notApplied], refusal);
      await etcd.put('later', '');
      assert.equal((await operator.delete('k')).deleted, Number(user === last));
      last = user;
    }
  }
});
