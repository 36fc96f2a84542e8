// How a client backs off after failures and refusals, and what its application hears.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';

import { kvorum, project } from './installed.mjs';

const load = (name) =>
  import(pathToFileURL(join(project.dir, 'node_modules/kvorum/joined/client', name)));
const [{ Client }, { Gateway }, { clientTime }] = await Promise.all(
  ['client.js', 'gateway.js', 'time.js'].map(load),
);

const MINUTE_MS = 60_000;
const header = { revision: '1' };
const refuse = (status, headers) => () => Response.json({ error: 'no' }, { status, headers });
const away = () => Promise.reject(new TypeError('fetch failed'));
/** The part of a response that the client reads, without the platform's streams and their timing. */
const settled = async (response) => {
  const { ok, status, statusText, headers } = response;
  const text = await response.text();
  return { ok, status, statusText, headers, text: async () => text };
};

/**
 * A page whose client runs on simulated time, and whose server is a script. `http` answers requests
 * instead of a store, and sockets open while `opens`. Those that do not only report an error, as in
 * Node 22.22.
 */
function page(t) {
  const clock = new kvorum.Clock();
  const server = { opens: true, http: undefined, sockets: [], requests: 0, clock, heard: [] };
  server.window = new EventTarget();
  const before = { document: undefined, WebSocket: globalThis.WebSocket, fetch };
  Object.assign(globalThis, {
    document: { defaultView: server.window },
    async fetch() {
      server.requests += 1;
      const usual = () => Response.json({ header, kvorum_presence: true, ID: '7', TTL: '60' });
      return settled(await (server.http ?? usual)());
    },
    WebSocket: class {
      constructor() {
        server.sockets.push(this);
        queueMicrotask(() => (server.opens ? this.onopen() : this.onerror?.()));
      }

      send() {
        this.onmessage({ data: JSON.stringify({ result: { header, created: true } }) });
      }

      close() {
        this.onclose();
      }
    },
  });
  const time = { ...clientTime(clock, 1), isManual: false };
  server.etcd = new Client(new Gateway('http://store.invalid'), undefined, time);
  server.handlers = {
    onError: (error) => server.heard.push(error),
    onRecover: () => server.heard.push('recovered'),
  };
  /** Lets this time pass, and returns the number of sockets that were tried in it. */
  server.attemptsIn = async (ms) => {
    const { length } = server.sockets;
    for (let passed = 0; passed < ms; passed += 100) await clock.advance(100);
    return server.sockets.length - length;
  };
  server.cut = (http) => {
    Object.assign(server, { opens: false, http });
    server.sockets.at(-1).close();
  };
  server.mend = () => Object.assign(server, { opens: true, http: undefined });
  t.after(async () => {
    await server.etcd.close();
    Object.assign(globalThis, before);
  });
  return server;
}

const followers = {
  watch: (etcd, options) => etcd.watch('k', options).ready,
  live: (etcd, options) => etcd.live('k', options).subscribe(() => {}),
  present: (etcd, options) => etcd.present('k', 'v', options),
};

for (const [name, follow] of Object.entries(followers)) {
  const following = async (t) => {
    const server = page(t);
    await follow(server.etcd, server.handlers);
    await server.attemptsIn(5000);
    assert.deepEqual([server.sockets.length, server.heard], [1, []]);
    return server;
  };

  test(`${name} is back soon after a short outage, and spares a server in a long one`, async (t) => {
    const server = await following(t);
    server.cut(away);
    assert.ok((await server.attemptsIn(2000)) > 3);
    server.mend();
    assert.equal(await server.attemptsIn(1500), 1);
    assert.deepEqual([server.heard[0].code, server.heard.at(-1)], [14, 'recovered']);

    server.cut(refuse(503));
    await server.attemptsIn(3 * MINUTE_MS);
    assert.ok((await server.attemptsIn(MINUTE_MS)) <= 9);
    server.mend();
    server.window.dispatchEvent(new Event('online'));

    await server.attemptsIn(100);
    assert.equal(server.heard.at(-1), 'recovered');
  });

  test(`${name} backs off if only its sockets are refused`, async (t) => {
    const server = await following(t);
    server.cut(undefined);
    await server.attemptsIn(MINUTE_MS);
    assert.ok((await server.attemptsIn(MINUTE_MS)) <= 5);
    assert.match(server.heard.at(-1).message, /a WebSocket has not opened/);
    server.mend();
    assert.equal(await server.attemptsIn(31_000), 1);
  });

  test(`${name} honours Retry-After`, async (t) => {
    const server = await following(t);
    server.cut(refuse(429, { 'Retry-After': '100' }));
    assert.equal(await server.attemptsIn(1000), 1);
    assert.deepEqual([server.heard.at(-1).code, server.heard.at(-1).retryAfter], [8, 100]);
    server.mend();
    server.window.dispatchEvent(new Event('online'));
    assert.equal(await server.attemptsIn(98_000), 0);
    assert.equal(await server.attemptsIn(13_000), 1);
    assert.equal(server.heard.at(-1), 'recovered');
  });

  test(`${name} refuses a handler that is no function`, async (t) => {
    const { etcd } = page(t);
    await assert.rejects(async () => follow(etcd, { onError: 'log' }), /onError is a function/);
  });
}

test('a connection that breaks as soon as it is made is not remade in a tight loop', async (t) => {
  const server = page(t);
  await server.etcd.watch('k').ready;
  for (let step = 0; step < 100; step += 1) {
    server.sockets.at(-1).close();
    await server.attemptsIn(100);
  }
  assert.ok(server.sockets.length < 30);
});

test('without a handler, a series of refusals is logged once', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {});
  const server = page(t);
  server.http = refuse(429);
  server.etcd.live('k').subscribe(() => {});
  await server.attemptsIn(2 * MINUTE_MS);
  assert.ok(server.requests > 5 && server.requests < 20);
  assert.equal(warn.mock.callCount(), 1);
  assert.match(warn.mock.calls[0].arguments[0], /HTTP 429/);
});

test('Retry-After is seconds or a date, and holds a client for an hour at most', async (t) => {
  const server = page(t);
  const date = 'Wed, 21 Oct 2015 07:28:00 GMT';
  for (const [text, seconds] of [
    ['7', 7],
    ['Wed, 21 Oct 2015 07:30:00 GMT', 120],
    ...['Wed, 21 Oct 2015 07:00:00 GMT', '0', '-3', 'Soon', ''].map((wrong) => [wrong, undefined]),
  ]) {
    server.http = refuse(429, { 'Retry-After': text, Date: date });
    const error = await server.etcd.put('k', 'v').catch((thrown) => thrown);
    assert.deepEqual([error.code, error.retryAfter], [8, seconds], text);
  }
  server.http = refuse(429, { 'Retry-After': '99999999999' });
  server.requests = 0;
  server.etcd.live('k', server.handlers).subscribe(() => {});
  await server.attemptsIn(1000);
  await server.clock.advance(59 * MINUTE_MS);
  assert.equal(server.requests, 1);
  await server.clock.advance(8 * MINUTE_MS);
  assert.equal(server.requests, 2);
});

test('a read waits for a short Retry-After, and fails at once for a long one', async (t) => {
  const server = page(t);
  server.http = refuse(503, { 'Retry-After': '60' });
  await assert.rejects(server.etcd.get('k'), { code: 14, retryAfter: 60 });
  server.http = refuse(503, { 'Retry-After': '3' });
  const read = server.etcd.get('k');
  await server.attemptsIn(2500);
  assert.equal(server.requests, 2);
  server.mend();
  await server.attemptsIn(1500);
  assert.equal((await read).revision, 1);
});

test('a lease honours Retry-After, but tries once more before it ends', async (t) => {
  const server = page(t);
  const lease = await server.etcd.lease(60);
  server.http = refuse(503, { 'Retry-After': '600' });
  await server.attemptsIn(58_000);
  assert.equal(server.requests, 2);
  server.mend();
  await server.attemptsIn(10_000);
  assert.deepEqual([server.requests, lease.signal.aborted], [3, false]);
});

test('live() reports a value that it cannot decode, leaves it out, and goes on', async (t) => {
  const etcd = await kvorum.open();
  t.after(() => etcd.close());
  await etcd.txn({ then: [{ put: ['n/a', '1'] }, { put: ['n/b', 'two'] }] });
  await etcd.put('n/c', 'Infinity');
  const reported = [];
  const live = etcd.live('n/', {
    prefix: true,
    as: kvorum.number,
    onError: ({ key }) => reported.push(key),
  });
  const values = live[Symbol.asyncIterator]();
  const next = async () => (await values.next()).value.map(({ value }) => value);
  assert.deepEqual(await next(), [1, Infinity]);
  await etcd.put('n/a', 'one');
  assert.deepEqual(await next(), [Infinity]);
  await etcd.put('n/b', '2');
  assert.deepEqual(await next(), [2, Infinity]);
  assert.deepEqual(reported, ['n/b', 'n/a']);
});

test('close() ends a watch, also during its pause', async (t) => {
  const server = page(t);
  const next = (watch) => watch[Symbol.asyncIterator]().next();
  const pausing = server.etcd.watch('a');
  await pausing.ready;
  server.sockets.at(-1).close();
  const connected = server.etcd.watch('b');
  await connected.ready;
  const ends = [pausing, connected].map(next);
  await server.etcd.close();
  for (const end of ends) assert.equal((await end).done, true);
  assert.equal(await server.attemptsIn(MINUTE_MS), 0);
});

test('live() outlasts an HTTP 500 at its first request', async (t) => {
  const server = page(t);
  server.http = () => new Response('the Worker has thrown', { status: 500 });
  const first = server.etcd.live('a', server.handlers)[Symbol.asyncIterator]().next();
  await server.attemptsIn(1000);
  server.mend();
  await server.attemptsIn(2000);
  assert.deepEqual((await first).value, []);
  assert.match(server.heard[0].message, /HTTP 500/);
});
