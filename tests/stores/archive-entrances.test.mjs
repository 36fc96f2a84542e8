// The rules of restores and of new clusters, at each program that reads an archive. The sidecar's
// seeded tests have their finer cases.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';

import { S3 } from '../../worker/package/host/s3.js';
import { startBucket } from '../lib/archive.mjs';
import { need } from '../lib/env.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { servers } from '../lib/server.mjs';
import { Stores } from '../lib/stores.mjs';
import { watchProcess } from '../lib/timeouts.mjs';
import { until } from '../lib/until.mjs';
import { Workerd } from '../lib/workerd.mjs';

const PACKAGE = 'node_modules/kvorum';
const LOOPBACK = 'http://127.0.0.1:0';
const KEY = { key: btoa('k') };

/** Asks a member by etcd's JSON API, and throws its refusal. */
async function ask({ url }, path, body = {}) {
  const response = await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return JSON.parse(text);
}

/** Revision 2 has the users `former` and `stays`, and revision 3 only the second. */
async function writeHistory(etcd, upload) {
  for (const name of ['former', 'stays'])
    await etcd.call('auth/user/add', { name, options: { no_password: true } });
  await etcd.put('k', 'old');
  await upload();
  await etcd.put('k', 'new');
  await etcd.call('auth/user/delete', { name: 'former' });
  await upload();
}

/** An archive with that history, and the means to start programs on copies of it. */
async function prepare(stage, project) {
  const inPackage = (path) => join(project.dir, PACKAGE, path);
  const { open } = await import(pathToFileURL(inPackage('joined/node/index.js')));
  const [original, aws] = [join(stage.dir, 'archive'), await startBucket(stage)];
  const options = { dir: join(stage.dir, 'source'), archive: { url: original, interval: '1h' } };
  // A member uploads when it closes, if it has begun its archive.
  let source;
  const reopen = async () => {
    await source?.close();
    source = await open(options);
    await until('an upload', async () =>
      /until/.test((await source.call('maintenance/status')).errors),
    );
  };
  await reopen();
  const [call, put] = ['call', 'put'].map(
    (method) =>
      (...args) =>
        source[method](...args),
  );
  await writeHistory({ call, put }, reopen);
  await source.close();

  let count = 0;
  const newPath = () => join(stage.dir, `path-${(count += 1)}`);
  return {
    open,
    aws,
    newPath,
    async copy() {
      const copy = newPath();
      await cp(original, copy, { recursive: true });
      return copy;
    },
    async copyInBucket() {
      const url = `s3://bucket/${(count += 1)}`;
      const names = await readdir(original, { recursive: true });
      for (const name of names.filter((name) => /\/(changes|states\/.*)\/./.test(name)))
        await new S3(url, aws).write(name, await readFile(join(original, name)));
      return url;
    },
    /** Resolves once `npx kvorum` is ready, and rejects with its error if it exits. */
    async npx(flags, cwd = stage.dir, env = {}) {
      const args = [inPackage('bin/kvorum.js'), `--listen-client-urls=${LOOPBACK}`];
      const child = spawn(process.execPath, [...args, ...flags], { cwd, env });
      const ended = once(child, 'close');
      stage.ends({ end: () => child.kill('SIGKILL') && ended });
      let log = '';
      child.stderr.on('data', (text) => (log += text));
      const [line] = await Promise.race([once(child.stdout, 'data'), ended]);
      const url = /ready: (\S+)/.exec(line)?.[1] ?? assert.fail(log);
      // Until here, its end may be a refusal.
      watchProcess('npx kvorum', child);
      return { url };
    },
    async servers(names, flags) {
      const all = await servers(newPath(), names, { shortTimeouts: true });
      stage.members.push(...all);
      return all.map((server) => Object.assign(server, { flags }));
    },
    async worker(env) {
      const edge = stage.ends(await Workerd.start({ ...aws, ...env }));
      await until('workerd', () => fetch(edge.url).then((response) => response.text()));
      return edge;
    },
  };
}

const kvorum = (...args) => promisify(execFile)(need('KVORUM_BIN'), args, { timeout: 60_000 });

scene('each restore takes the newest users unless asked, and no future time', async (stage) => {
  const main = await readFile(new URL('archive-worker.js', import.meta.url), 'utf8');
  const stores = await Stores.start(stage, { main });
  const world = await prepare(stage, stores.project);
  const store = stores.client('original');
  await writeHistory(store, () => store.archive());

  // Each restores `at`, and returns a function that calls the restored cluster.
  const entrances = {
    async 'kvorum ctl archive restore'(at, users) {
      const [server] = await world.servers(['a'], []);
      const flags = [`--at=${at}`, `--data-dir=${server.dir}`];
      if (users) flags.push(`--users=${users}`);
      await kvorum('ctl', 'archive', 'restore', await world.copy(), ...flags);
      return ask.bind(null, await server.start());
    },
    async 'npx kvorum'(at, users) {
      const flags = ['--in-memory', `--archive=${await world.copy()}`];
      if (users) flags.push(`--archive-restore-users=${users}`);
      return ask.bind(null, await world.npx([...flags, `--archive-restore-at=${at}`]));
    },
    async open(restore, restoreUsers) {
      const archive = { url: await world.copy(), restore, restoreUsers };
      const etcd = await world.open({ archive });
      stage.ends({ end: () => etcd.close() });
      return (...args) => etcd.call(...args);
    },
    async "a cluster's Worker"(at, users) {
      const edge = await world.worker({
        KVORUM_MEMBERS: '1',
        KVORUM_ARCHIVE: await world.copyInBucket(),
        KVORUM_ARCHIVE_RESTORE: String(at),
        KVORUM_ARCHIVE_RESTORE_USERS: users,
      });
      await ask(edge, 'kv/range', KEY);
      return ask.bind(null, edge);
    },
    async 'a store'(at, users) {
      const moment = typeof at === 'number' ? { at } : { time: at };
      await stores.act('restoreArchive', 'copy', { from: 'original', users, ...moment });
      return stores.client('copy').call;
    },
  };
  const future = new Date(Date.now() + 3_600_000).toISOString();
  for (const [name, restore] of Object.entries(entrances)) {
    for (const [users, expected] of [
      [undefined, ['stays']],
      ['moment', ['former', 'stays']],
    ]) {
      const call = await restore(2, users);
      assert.equal(atob((await call('kv/range', KEY)).kvs[0].value), 'old', name);
      assert.deepEqual((await call('auth/user/list', {})).users, expected, name);
    }
    await assert.rejects(restore(future), /is in the future, so nothing was restored/, name);
    await assert.rejects(restore(2, 'old'), /newest. or .moment/, name);
  }
  const during = { from: 'original', during: future };
  await assert.rejects(stores.act('restoreArchive', 'copy', during), /is in the future/);
});

scene('no program forms a new cluster beside data', async (stage) => {
  const world = await prepare(stage, await Project.unpack(stage.dir));
  const file = world.newPath();
  await writeFile(file, 'not a directory');

  /** Rejects with the reason of a member that runs, once it has given up forming a cluster. */
  async function refusalOf(member) {
    const error = await until('a cluster, or a reason', () =>
      ask(member, 'kv/range', KEY).catch((error) => /has no data/.test(error.message) && error),
    );
    if (error instanceof Error) throw error;
  }
  const valueAt = async (member) =>
    atob((await until('the cluster', () => ask(member, 'kv/range', KEY))).kvs[0].value);

  // Each starts `count` empty members. If they can run, it then restores them where they are.
  const entrances = {
    async 'kvorum server'(count, isReadable) {
      const url = isReadable ? await world.copy() : file;
      const all = await world.servers(['a', 'b', 'c'].slice(0, count), [`--archive=${url}`]);
      const start = () => Promise.all(all.map((server) => server.start()));
      if (count === 1) {
        const ports = [`--listen-client-urls=${all[0].url}`, `--listen-peer-urls=${all[0].peer}`];
        const flags = [...ports, `--advertise-client-urls=${all[0].url}`, ...all[0].flags];
        return kvorum('server', `--data-dir=${all[0].dir}`, ...flags);
      }
      await start();
      return refusalOf(all[0]).finally(async () => {
        if (!isReadable) return;
        await Promise.all(all.map((server) => server.kill()));
        all[0].flags.push('--archive-restore');
        await start();
        assert.equal(await valueAt(all[0]), 'new');
      });
    },
    async 'npx kvorum'(count, isReadable) {
      const url = isReadable ? await world.copy() : file;
      await world.npx(['--in-memory', `--members=${count}`, `--archive=${url}`]);
    },
    async open(members, isReadable) {
      const [dir, url] = [world.newPath(), isReadable ? await world.copy() : file];
      const openAndRead = async (restore) => {
        const etcd = await world.open({ dir, members, archive: { url, restore } });
        return etcd.get('k').finally(() => etcd.close());
      };
      await openAndRead(false).catch(() => {});
      await openAndRead(false).finally(async () => {
        if (isReadable) assert.equal((await openAndRead(true)).kvs[0].value, 'new');
      });
    },
    async "a cluster's Worker"(count, isReadable) {
      const edge = await world.worker({
        KVORUM_MEMBERS: ['1', '2', '3'].slice(0, count).join(),
        KVORUM_ARCHIVE: await world.copyInBucket(),
        ...(!isReadable && { AWS_SECRET_ACCESS_KEY: 'wrong' }),
      });
      await refusalOf(edge).finally(async () => {
        if (!isReadable) return;
        await edge.kill();
        edge.run({ KVORUM_ARCHIVE_RESTORE: 'true' });
        assert.equal(await valueAt(edge), 'new');
      });
    },
  };
  const rows = Object.entries(entrances).flatMap(([name, start]) =>
    [1, 3].map(async (count) => {
      const refuses = (isReadable, why) =>
        assert.rejects(start(count, isReadable), why, `${name}, with ${count}`);
      await Promise.all([
        refuses(true, /holds the data of cluster/),
        refuses(false, /until it can read its archive/),
      ]);
    }),
  );
  for (const row of await Promise.allSettled(rows)) assert.ifError(row.reason);

  const cwd = world.newPath();
  for (const dir of ['default.etcd', 'a.etcd', 'elsewhere'])
    await mkdir(join(cwd, dir, 'member/wal'), { recursive: true });
  const relay = `--relay=${(await stage.hub()).url.replace('http', 'ws')}/relay`;
  for (const [flags, env, why] of [
    [[], {}, /default.etcd has the data of an etcd/],
    [['--members=3'], {}, /default.etcd has the data of an etcd/],
    [[relay], {}, /default.etcd has the data of an etcd/],
    [[], { ETCD_NAME: 'a' }, /a.etcd has the data of an etcd/],
    [[], { ETCD_DATA_DIR: 'elsewhere' }, /elsewhere has the data of an etcd/],
    [['--data-dir=elsewhere'], {}, /start `kvorum server` on it/],
    [['--data-dir=elsewhere', relay], {}, /start `kvorum server` on it/],
    ...['archive', 'follow', 'relay'].map((flag) => [[`--${flag}=`], {}, /is empty, as a var/]),
    ...['ARCHIVE', 'FOLLOW'].map((name) => [[], { [`KVORUM_${name}`]: '' }, /is empty, as a var/]),
    [['--archive=a', '--archive-restore-at='], {}, /is empty, as a var/],
  ]) {
    await assert.rejects(world.npx(flags, cwd, env), why);
  }
  await assert.rejects(world.open({ archive: { url: '' } }), /the url of an archive must be/);
  const urls = ['listen-client', 'advertise-client', 'listen-peer'];
  const flags = [`--data-dir=${world.newPath()}`, ...urls.map((it) => `--${it}-urls=${LOOPBACK}`)];
  await assert.rejects(kvorum('server', ...flags, '--archive='), /location is empty/);
  await assert.rejects(kvorum('server', ...flags, '--follow='), /a value is required/);
  await world.npx(['--data-dir=default.kvorum'], cwd);
});

scene('a member that has waited begins with the same data as its cluster', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const aws = await startBucket(stage);
  const newPath = () => join(stage.dir, crypto.randomUUID());
  const archiveFlags = (url, restores) =>
    restores ? [`--archive=${url}`, '--archive-restore'] : [`--archive=${url}`];

  /** A member of `npx kvorum --relay`. Its start resolves once it runs. */
  function relayed(name, relay, url) {
    const flags = [`--relay=${relay}`, `--member=${name}`, `--data-dir=${newPath()}`];
    const program = ['--experimental-websocket', join(project.dir, PACKAGE, 'bin/kvorum.js')];
    let [child, ended, said] = [undefined, undefined, ''];
    const kill = () => child?.kill('SIGKILL') && ended;
    stage.ends({ end: kill });
    return {
      kill,
      async start(restores = true) {
        const args = [...program, ...flags, ...archiveFlags(url, restores)];
        child = spawn(process.execPath, args, { env: aws, stdio: ['ignore', 'pipe', 'ignore'] });
        [ended, said] = [once(child, 'close'), ''];
        child.stdout.on('data', (text) => (said += text));
        await until(`member ${name} to run`, () => said);
      },
      hasJoined: () => /"leader":"[12]"/.test(said),
    };
  }
  const atHub = async (url, last = relayed) => {
    const relay = `${(await stage.hub()).url.replace('http', 'ws')}/relay`;
    return [relayed('1', relay, url), relayed('2', relay, url), last('3', relay, url)];
  };
  /** A member in a Durable Object, which may restore from its second start on. */
  function worker(name, relay, url) {
    const env = { ...aws, KVORUM_OBJECTS: name, KVORUM_RELAY: relay, KVORUM_ARCHIVE: url };
    let edge;
    return {
      kill: () => edge.kill(),
      async start() {
        edge?.run({ KVORUM_ARCHIVE_RESTORE: 'true' });
        edge ??= stage.ends(await Workerd.start(env));
        await until('the object', () => edge.post('/v3/maintenance/status'));
      },
      hasJoined: () => ask(edge, 'kv/range', KEY),
    };
  }

  // Each has an archive, and returns three members that are not started.
  const entrances = {
    'kvorum server': [
      join(stage.dir, 'archive'),
      async (url) => {
        const all = await servers(newPath(), ['a', 'b', 'c'], { shortTimeouts: true });
        stage.members.push(...all);
        return all.map((server) => ({
          start: (restores = true) =>
            Object.assign(server, { flags: archiveFlags(url, restores) }).start(),
          kill: () => server.kill(),
          hasJoined: () => ask(server, 'kv/range', KEY),
        }));
      },
    ],
    'npx kvorum --relay': ['s3://bucket/npx', atHub],
    "a cluster's Worker": ['s3://bucket/worker', (url) => atHub(url, worker)],
  };
  for (const [name, [url, create]] of Object.entries(entrances)) {
    // The first cluster begins empty, and the second restores the first.
    for (const count of [1, 2]) {
      const [a, b, late] = await create(url);
      await late.start(false);
      await late.kill();
      await Promise.all([a.start(), b.start()]);
      const list = [need('KVORUM_BIN'), ['ctl', 'archive', 'list', url], { env: aws }];
      await until(`an upload of ${name}`, async () => {
        const { stdout } = await promisify(execFile)(...list);
        return stdout.match(/^[\da-f]{16} .* to \d+/gm)?.length === count;
      });
      await late.start();
      await until(`the late member of ${name}, in cluster ${count}`, late.hasJoined);
      await Promise.all([a, b, late].map((member) => member.kill()));
    }
  }
});

scene('a restored server without the key adds nothing to an encrypted archive', async (stage) => {
  const [url, key] = [join(stage.dir, 'archive'), join(stage.dir, 'key')];
  await writeFile(key, '0123456789abcdef'.repeat(4));
  const [archive, withKey] = [`--archive=${url}`, `--archive-key-file=${key}`];
  const says = (server, text) =>
    until(`${text}`, async () => text.test((await ask(server, 'maintenance/status')).errors));
  const [[old], [restored]] = await Promise.all(['a', 'b'].map((it) => servers(stage.dir, [it])));
  stage.members.push(old, restored);
  await Object.assign(old, { flags: [archive, withKey] }).start();
  await until('an upload', () => kvorum('ctl', 'archive', 'verify', url, withKey));
  await old.kill();
  await kvorum('ctl', 'archive', 'restore', url, withKey, `--data-dir=${restored.dir}`);
  const before = await readdir(url);
  await Object.assign(restored, { flags: [archive] }).start();
  await says(restored, /is encrypted, and this member has no key/);
  assert.deepEqual(await readdir(url), before);
});
