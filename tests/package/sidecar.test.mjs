// Members in Node that follow a real etcd, or write an archive.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:http2';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { archived, startBucket } from '../lib/archive.mjs';
import { need } from '../lib/env.mjs';
import { Etcdctl, ctl } from '../lib/etcdctl.mjs';
import { startLink } from '../lib/link.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { watchProcess } from '../lib/timeouts.mjs';
import { until } from '../lib/until.mjs';
import { USERS, startEtcd } from '../lib/etcd.mjs';

/** Starts `npx kvorum`. Fails with its stderr if it exits before it is ready. */
async function serve(stage, { dir }, flags, env) {
  const args = ['--listen-client-urls', 'http://127.0.0.1:0', ...flags];
  const child = spawn(join(dir, 'node_modules/.bin/kvorum'), args, {
    cwd: dir,
    env: { ...process.env, ...env },
  });
  watchProcess('npx kvorum', child);
  const ended = once(child, 'close');
  const server = { name: flags.join(' '), log: '', kill: () => child.kill('SIGKILL') && ended };
  stage.members.push(server);
  child.stderr.on('data', (text) => {
    server.log += text;
  });
  const [line] = await Promise.race([once(child.stdout, 'data'), ended]);
  const url = /ready: (\S+)/.exec(line)?.[1] ?? assert.fail(server.log);
  return Object.assign(server, { url, ended, etcdctl: new Etcdctl(url) });
}

async function hash({ url }) {
  const [{ HashKV }] = JSON.parse(await new Etcdctl(url).run('endpoint', 'hashkv', '-w', 'json'));
  return [HashKV.hash, HashKV.header.revision, HashKV.compact_revision].join();
}

scene('a replica in Node copies the history of etcd, and can replace it', async (stage) => {
  const [project, etcd] = [await Project.create(stage.dir), await startEtcd(stage)];
  const [upstream, link] = [new Etcdctl(etcd.url), await startLink(stage, etcd.url)];
  for (const line of ['put a 1', 'put a 2', 'put b 1', 'compact 3']) {
    await upstream.run(...line.split(' '));
  }
  let replica = await serve(stage, project, ['--follow', link.url]);
  const untilHashesMatch = () =>
    until('equal hashes', async () => (await hash(replica)) === (await hash(etcd)), 60_000);
  assert.equal(await replica.etcdctl.value('a', '--rev=3'), '2');
  await replica.etcdctl.run('put', 'from', 'the replica');
  assert.equal(await upstream.value('from'), 'the replica');
  assert.equal(await replica.etcdctl.run('lock', 'name', 'echo', 'locked'), 'locked\n');
  assert.match(await replica.etcdctl.run('endpoint', 'status'), /follows http.*revisions behind/);

  // The replica must catch up after its connections are cut under load, and then blackholed.
  const cutting = setInterval(link.cut, 700);
  const load = [
    'bench',
    'put',
    '--endpoints',
    etcd.url,
    '--total=1500',
    '--rate=500',
    '--clients=8',
  ];
  await promisify(execFile)(need('KVORUM_BIN'), load).finally(() => clearInterval(cutting));
  await untilHashesMatch();
  link.silence();
  await upstream.run('put', 'after', 'the silence');
  await untilHashesMatch();

  // The replica starts without etcd, and serves its local data.
  await Promise.all([replica.kill(), etcd.end()]);
  replica = await serve(stage, project, ['--follow', link.url]);
  assert.equal(await replica.etcdctl.value('a', '--consistency=s'), '2');
  await etcd.start();
  await upstream.run('del', 'b');
  assert.match(await ctl(replica, 'follow', 'finish'), /accepts writes from now on/);
  await etcd.end();
  await replica.etcdctl.run('put', 'moved', 'yes');
  assert.equal(await replica.etcdctl.value('b'), undefined);
});

scene('an in-process replica follows a prefix, and etcd checks its users', async (stage) => {
  const [project, { url }] = [await Project.create(stage.dir), await startEtcd(stage)];
  const printed = await project.run(`
    import { connect, open } from 'kvorum';
    const etcd = connect('${url}');
    await etcd.put('team/a', '1');
    await etcd.put('tea', 'not for ann');
    ${USERS}
    const root = { user: 'root', password: 'secret' };
    const follow = { url: '${url}', prefix: 'tea', ...root };
    const ann = await open({ follow, members: 3, user: 'ann', password: 'p@ss' });
    const read = (key) => ann.call('kv/range', { key: btoa(key), serializable: true })
      .then(({ kvs }) => atob(kvs[0].value) + '@' + kvs[0].mod_revision, ({ message }) => message);
    await connect('${url}', root).put('other', 'x');
    await ann.put('team/b', '2');
    console.log(await read('team/a'), await read('team/b'), await read('tea'));
    await ann.close();
  `);
  assert.equal(printed, '1@2 2@5 etcdserver: permission denied\n');
});

scene('a client cannot turn a member in Node into a replica', async (stage) => {
  const server = await serve(stage, await Project.create(stage.dir), ['--in-memory']);
  const session = connect(server.url);
  const call = session.request({ ':method': 'POST', ':path': '/kvorumpb.Follow/Follow' });
  await once(call.end(Buffer.from([0, 0, 0, 0, 2, 8, 7])).resume(), 'close');
  session.close();
  assert.equal(await server.etcdctl.run('put', 'a', '1'), 'OK\n');
});

scene('a cluster in Node is restored from a bucket', async (stage) => {
  const [project, env] = [await Project.create(stage.dir), await startBucket(stage)];
  const url = 's3://bucket/a b&c';
  // This key is not UTF-8, like one from `head -c 32 /dev/urandom`.
  const key = ['--archive-key-file', join(stage.dir, 'key')];
  await writeFile(key[1], Buffer.alloc(32, 0x9f));
  const flags = ['--in-memory', '--archive', url, '--archive-interval', '200ms', ...key];
  const first = await serve(stage, project, [...flags, '--members', '3'], env);
  await archived(first);
  await first.etcdctl.run('put', 'a', '1');
  await archived(first);
  await first.kill();

  await assert.rejects(serve(stage, project, flags, env), /Add --archive-restore/);
  flags.push('--archive-restore');
  const wrong = { ...env, AWS_SECRET_ACCESS_KEY: 'wrong' };
  await assert.rejects(serve(stage, project, flags, wrong), /SignatureDoesNotMatch/);
  const second = await serve(stage, project, [...flags, '--members', '3'], env);
  assert.equal(await second.etcdctl.value('a'), '1');
  await archived(second);
  const { stdout } = await promisify(execFile)(
    need('KVORUM_BIN'),
    ['ctl', 'archive', 'list', url, ...key],
    { env },
  );
  assert.deepEqual(
    stdout.match(/\d+ to \d+/g),
    ['1 to 2', '2 to 2'],
    'ctl must list both clusters',
  );
});

scene('open restores any revision from an encrypted directory', async (stage) => {
  const printed = await (
    await Project.create(stage.dir)
  ).run(`
    import { open } from 'kvorum';
    const archive = { url: 'archive', interval: '1h', key: 'k'.repeat(32) };
    const first = await open({ dir: 'first', archive });
    while (!/until/.test((await first.call('maintenance/status')).errors));
    for (const value of ['right', 'wrong']) await first.put('a', value);
    await first.close();
    for (const [dir, restore] of [['second', true], ['second', 2], ['third', 2]]) {
      const etcd = await open({ dir, archive: { ...archive, restore } });
      console.log(atob((await etcd.call('kv/range', { key: btoa('a') })).kvs[0].value));
      await etcd.close();
    }
    for (const wrong of [{ restore: true }, { interval: 5 }, { intervall: '5s' }]) {
      await open({ archive: { url: archive.url, ...wrong } }).catch(({ message }) => console.log(message));
    }
  `);
  assert.match(
    printed,
    /^wrong\nwrong\nright\n.*is encrypted.*\n.*interval is a text.*\n.*nearest one is interval\n$/,
  );
});
