// Errors have a `kind`, whoever has raised them.

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';

import { kindOfText } from '../../worker/package/client/error-kinds.js';
import { EtcdError } from '../../worker/package/client/error.js';
import { hadNoEffect } from '../../worker/package/client/outcome.js';
import { pageOf } from '../lib/manual.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { enableUsers, kvorum, project } from './installed.mjs';

test('errors that share a code differ in their kind, which the manual lists', async (t) => {
  const dir = join(project.dir, 'data');
  const etcd = await kvorum.openStore({ dir });
  t.after(() => etcd.close());
  const page = await pageOf('errors.md');
  for (const value of 'ab') await etcd.put('key', value);
  await etcd.compact(3);
  for (const [kind, call] of Object.entries({
    Compacted: () => etcd.get('key', { revision: 2 }),
    FutureRev: () => etcd.get('key', { revision: 9 }),
    LeaseNotFound: () => etcd.put('key', '', { lease: '7' }),
    NotACounter: () => etcd.increment('key'),
    DirectoryInUse: () => kvorum.openStore({ dir }),
    DirectoryNotEmpty: () => kvorum.restoreStore({ dir, backup: new Blob() }),
    BackupInvalid: () => kvorum.restoreStore({ dir: `${dir}-new`, backup: new Blob(['a']) }),
    UserEmpty: () => enableUsers(etcd).then(() => etcd.get('key')),
    Closed: () => etcd.close().then(() => etcd.get('key')),
  })) {
    await assert.rejects(call, { name: 'EtcdError', kind });
    assert.ok(page.includes(`| \`${kind}\``), kind);
  }
});

test('a second open says what to do', async () => {
  const dir = join(project.dir, 'twice');
  const etcd = await kvorum.open({ dir });
  await assert.rejects(kvorum.open({ dir }), /use the client that has opened it.*globalThis/);
  await etcd.close();
});

test("a wrapped text keeps its kind, and a user's text gives none", () => {
  const text = 'etcdserver: mvcc: required revision has been compacted';
  assert.equal(kindOfText(`rpc error: code = OutOfRange desc = ${text}`), 'Compacted');
  assert.equal(kindOfText(`member host:2380 refuses it: ${text}`), 'Compacted');
  assert.equal(
    new kvorum.EtcdError(7, `etcdserver: permission denied: ${text}`).kind,
    'PermissionDenied',
  );
  assert.equal(new kvorum.EtcdError(14, `the key ${text}`).kind, 'Unavailable');
});

test('a write is not applied if its error says so, whatever the code', () => {
  const outcomes = [
    [14, 'no member of cluster "a" is connected, so nothing was sent: open', 'NoMember', true],
    [14, 'member "1" disconnected before it answered; a write may', 'MemberLost', false],
    // A hub of 0.6.0 may have passed the write on.
    [14, 'no member of cluster "a" is connected: open', 'Unavailable', false],
    [14, 'etcdserver: no leader', 'NoLeader', true],
    [14, 'etcdserver: request timed out', 'Timeout', false],
    [8, 'kvorum: the history is compacted, but the disk has no space', 'HistoryNotFreed', false],
    [8, 'etcdserver: too many requests', 'TooManyRequests', true],
  ];
  for (const [code, message, kind, notApplied] of outcomes) {
    const error = new EtcdError(code, message);
    assert.deepEqual([error.kind, hadNoEffect(error)], [kind, notApplied]);
  }
});

test('no write is acknowledged once the directory is deleted, even if it is made again', async () => {
  for (const [open, isMadeAgain] of [
    [kvorum.openStore, false],
    [kvorum.open, true],
  ]) {
    const dir = join(project.dir, crypto.randomUUID());
    const etcd = await open({ dir });
    await etcd.put('key', '');
    await rm(dir, { recursive: true });
    if (isMadeAgain) await (await open({ dir })).close();
    await assert.rejects(etcd.put('key', ''), { kind: 'DirectoryLost' });
    await assert.rejects(etcd.get('key'), { kind: 'DirectoryLost', code: kvorum.Code.DataLoss });
    await etcd.close();
  }
});

scene('a put that is too large has one kind, whichever limit it meets', async (stage) => {
  const [server] = await stage.servers(['a']);
  const local = await kvorum.open({ listen: 'http://127.0.0.1:0' });
  stage.others.unshift({ end: () => local.close() });
  for (const etcd of [local, kvorum.connect(local.url), kvorum.connect(server.url)]) {
    for (const bytes of [1.6e6, 2.5e6, 4e6, 13e6])
      await assert.rejects(etcd.put('key', new Uint8Array(bytes)), {
        kind: 'RequestTooLarge',
        notApplied: true,
      });
  }
});

test('a connection serves the next request after one that is too large', async (t) => {
  const etcd = await kvorum.open({ listen: 'http://127.0.0.1:0' });
  const socket = connect(new URL(etcd.url).port, '127.0.0.1');
  t.after(() => socket.destroy() && etcd.close());
  let answers = '';
  socket.on('data', (data) => (answers += data));
  for (const body of [' '.repeat(6e6), '{"key":"aw=="}']) {
    const head = `POST /v3/kv/put HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}`;
    socket.write(`${head}\r\n\r\n${body}`);
  }
  await until('both answers', () => /larger than max.*"revision":"2"/s.test(answers));
});
