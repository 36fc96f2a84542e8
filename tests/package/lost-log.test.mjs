// A member whose files log-* were removed or emptied does not start, and keeps its database.

import assert from 'node:assert/strict';
import { mkdir, readFile, readdir, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { FileServer } from '../lib/files.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

const REFUSAL = /the files log-\* are missing or empty, but store-00000001 shows/;
const [LOG, STORE] = ['log-00000001', 'store-00000001'];

/** Writes a key, and compacts physically, which writes the database's file. It also runs in pages. */
async function fill(entry, dir) {
  const etcd = await (await import(entry)).open({ dir });
  await etcd.put('key', 'kept');
  await etcd.call('kv/compaction', { revision: 2, physical: true });
  await etcd.close();
}

/** Resolves to the key's value. It also runs in pages. */
async function read(entry, options) {
  const etcd = await (await import(entry)).open(options);
  const { kvs } = await etcd.get('key');
  await etcd.close();
  return kvs[0]?.value;
}

scene('a directory in Node that has lost its log is refused', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const entry = pathToFileURL(join(project.dir, 'node_modules/kvorum/node/index.js')).href;
  const [dir, archive, aside] = ['data', 'archive', 'aside'].map((name) => join(stage.dir, name));
  await fill(entry, dir);
  await mkdir(archive);
  const found = (await readdir(dir, { recursive: true })).find((name) => name.endsWith(STORE));
  const [store, log] = [STORE, LOG].map((name) => join(dir, dirname(found), name));
  const bytes = await readFile(store);

  await rename(log, aside);
  await assert.rejects(read(entry, { dir }), REFUSAL);
  // With an archive, the member first asks whether its directory is new.
  await assert.rejects(read(entry, { dir, archive }), REFUSAL);
  await writeFile(log, '');
  await assert.rejects(read(entry, { dir }), REFUSAL);
  assert.ok(bytes.equals(await readFile(store)));

  await rename(aside, log);
  assert.equal(await read(entry, { dir }), 'kept');
});

scene('a directory with data that a new cluster would ignore is refused', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const entry = pathToFileURL(join(project.dir, 'node_modules/kvorum/node/index.js')).href;
  const dir = join(stage.dir, 'data');
  await read(entry, { dir, members: 3 });
  await assert.rejects(read(entry, { dir: join(dir, '1') }), /is the directory of a server/);
  await rename(join(dir, 'members-3'), join(stage.dir, 'aside'));
  await assert.rejects(read(entry, { dir }), /open it once with 3 members/);
  await read(entry, { dir, members: 3 });
});

scene('a member in Node leaves no old database in the `member` of a server', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const entry = pathToFileURL(join(project.dir, 'node_modules/kvorum/node/index.js')).href;
  const dir = join(stage.dir, 'data');
  await fill(entry, dir);
  const snap = join(dir, '1/member/snap');
  await mkdir(snap, { recursive: true });
  await writeFile(join(snap, 'owner'), '1\n');
  await writeFile(join(snap, 'db'), await readFile(join(dir, '1', STORE)));
  assert.equal(await read(entry, { dir }), 'kept');
  assert.match(await readFile(join(snap, 'db'), 'utf8'), /Its data is in the files log-\*/);
});

scene('a directory in Node that had nothing but its log is refused without it', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const entry = pathToFileURL(join(project.dir, 'node_modules/kvorum/node/index.js')).href;
  const dir = join(stage.dir, 'data');
  await read(entry, { dir });
  await rename(join(dir, '1', LOG), join(stage.dir, 'aside'));
  await assert.rejects(read(entry, { dir }), /are missing or empty, but in-use shows/);
});

scene('a directory in a browser that has lost its log is refused', async (stage) => {
  const project = await Project.unpack(stage.dir);
  await project.write('index.html', '<!doctype html><link rel="icon" href="data:,">');
  const browser = await stage.browser(stage.ends(await FileServer.start(project.dir)));
  const { page } = await browser.open('/');
  const inPage = (work, ...args) => page.evaluate(`(${work})(...${JSON.stringify(args)})`);
  const entry = '/node_modules/kvorum/browser/index.js';
  const move = async (from, to) => {
    const root = await navigator.storage.getDirectory();
    const member = await (await root.getDirectoryHandle('data')).getDirectoryHandle('1');
    await (await member.getFileHandle(from)).move(to);
  };

  await inPage(fill, entry, 'data');
  await inPage(move, LOG, 'aside');
  await assert.rejects(inPage(read, entry, { dir: 'data' }), REFUSAL);
  // That attempt has left an empty log file.
  await assert.rejects(inPage(read, entry, { dir: 'data' }), REFUSAL);

  await inPage(move, 'aside', LOG);
  assert.equal(await inPage(read, entry, { dir: 'data' }), 'kept');
});
