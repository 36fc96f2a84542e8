// No part of an address is ignored. Each call that takes one uses its path, or refuses it.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { invited } from '../../worker/package/host/host.js';
import { kvorum } from './installed.mjs';

const JOIN = `#join=${'0'.repeat(32)}`;

test('connect keeps the path in its calls and in its invitations', async (t) => {
  const paths = [];
  const fetch = async (url) => {
    paths.push(new URL(url).pathname);
    return Response.json({ ID: '1', invitation: { key: btoa('\0'.repeat(16)) } });
  };
  const etcd = kvorum.connect('https://a.example/staging', { fetch });
  t.after(() => etcd.close());
  assert.equal(await etcd.invite(), `https://a.example/staging/${JOIN}`);
  assert.deepEqual(paths, ['/staging/v3/lease/grant', '/staging/v3/cluster/member/add']);
});

test('a guest joins below the path of its invitation', () => {
  for (const [page, relay] of [
    ['http://a.example', 'ws://a.example/relay'],
    ['https://a.example/index.html', 'wss://a.example/relay'],
    ['wss://a.example/relay', 'wss://a.example/relay'],
    ['https://a.example/staging', 'wss://a.example/staging/relay'],
    ['https://a.example/staging/', 'wss://a.example/staging/relay'],
    ['https://a.example/staging/index.html?cluster=b', 'wss://a.example/staging/relay'],
    ['https://a.example/ui/?hub=https://b.example/staging', 'wss://b.example/staging/relay'],
  ]) {
    assert.deepEqual(invited(page + JOIN).relay, [`${relay}?keepalive`], page);
  }
});

test('an address is refused if a part of it cannot be used', async () => {
  for (const [use, refusal] of [
    [() => kvorum.connect('http://a.example/?store=b'), /has a query or a fragment/],
    [() => kvorum.connect('http://a.example/#b'), /has a query or a fragment/],
    [() => kvorum.open({ listen: 'http://127.0.0.1:0/b' }), /listens at the root/],
    [() => kvorum.open({ listen: 'http://127.0.0.1:0?b' }), /listens at the root/],
  ]) {
    await assert.rejects(async () => use(), refusal, `${use}`);
  }
});
