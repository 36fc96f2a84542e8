// The reactions of a store: their order, their failures, and what they miss.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

import { Code, EtcdError } from '../../worker/package/client/error.js';
import { Live } from '../../worker/package/client/live.js';
import { REAL_TIME } from '../../worker/package/client/time.js';
import { pageOf } from '../lib/manual.mjs';
import { scene } from '../lib/scene.mjs';
import { startForRules } from '../lib/sessions.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

/** A store with reactions. Only `etcd` starts its member; the other calls leave that to the alarm. */
function storeOf(stores, options) {
  const name = `on${options ? JSON.stringify(options) : ''}`;
  const object = (...args) => stores.act('object', name, ...args);
  const handled = () => object('handled');
  /** Lets time pass until a condition holds. */
  const passUntil = (what, ms, holds) =>
    until(what, async () => (await holds()) || void (await stores.act('jump', [name], ms)));
  return {
    name,
    etcd: stores.client(name),
    object,
    handled,
    passUntil,
    handles: (count) =>
      passUntil(`${count} changes`, 2000, async () => (await handled()).length >= count).then(
        handled,
      ),
    errors: async () => (await stores.client(name).status()).errors.join(),
  };
}

scene(
  'a reaction follows each change below its prefix, and the store then sleeps',
  async (stage) => {
    const stores = await startForRules(stage);
    const { name, etcd, object, handles, passUntil } = storeOf(stores, { history: 'all' });
    await etcd.get('jobs/1');
    assert.deepEqual(await stores.act('inspect', name), {
      alarm: null,
      tables: 1,
      sockets: 0,
      unread: [],
    });
    await etcd.put('jobs/1', 'a');
    await etcd.put('other', '');
    await etcd.txn({ then: [{ put: ['jobs/1', 'b'] }, { put: ['jobs/2', 'c', { ttl: 30 }] }] });
    await etcd.delete('jobs/1');
    assert.deepEqual(await handles(4), [
      'put jobs/1 a',
      'put jobs/1 b was a',
      'put jobs/2 c',
      'delete jobs/1 was b',
    ]);
    await stores.act('crash', name);
    assert.equal((await handles(5))[4], 'delete jobs/2 was c');

    const page = await stores.connect(name, 'write');
    await page.present('online/ann', 'here');
    await handles(6);
    await stores.deploy({ vars: { AHEAD_MS: 600_000 } }).then(() => page.close());
    await passUntil(
      'the departure',
      10_000,
      async () => (await object('handled')).at(-1) === 'delete online/ann was here',
    );

    await etcd.put('other', 'again');
    await stores.act('crash', name);
    await passUntil('the last alarm', 5000, async () => (await object('alarmAt')) === null);
    const count = (await object('handled')).length;
    await stores.act('crash', name);
    await etcd.get('other');
    assert.deepEqual([await object('alarmAt'), (await object('handled')).length], [null, count]);
  },
);

scene('a reaction that fails, hangs or kills its object is tried again', async (stage) => {
  const stores = await startForRules(stage);
  const { name, etcd, handled, handles, passUntil, errors } = storeOf(stores);
  await etcd.put('mode', 'fail');
  for (const key of ['jobs/1', 'jobs/2', 'online/ann']) await etcd.put(key, 'x');
  await passUntil('four attempts', 500, async () => (await stores.act('calls')).length >= 4);
  const calls = (await stores.act('calls')).slice(0, 4);
  assert.deepEqual(new Set(calls.map(({ key }) => key)), new Set(['jobs/1']));
  assert.ok(calls.slice(1).every(({ at }, index) => at - calls[index].at >= 1000 * 2 ** index));
  assert.match(
    await errors(),
    /the reaction to "jobs\/" failed \(attempt \d.*the mail server is down/,
  );
  assert.deepEqual(await handled(), ['put online/ann x']);

  await etcd.put('mode', 'odd');
  await passUntil('the odd error', 20_000, async () => /see the log/.test(await errors()));
  await etcd.put('mode', 'hang');
  await passUntil('the timeout', 60_000, async () => /took more than 300 s/.test(await errors()));
  await etcd.put('mode', 'kill');
  await stores.act('crash', name);
  const killed = async () => /ended during the call/.test(await errors().catch(() => ''));
  await passUntil('the kill', 20_000, killed);
  await etcd.delete('mode');
  await passUntil('the success', 60_000, async () => (await handled()).length === 3);
  assert.deepEqual((await handles(3)).slice(1), ['put jobs/1 x', 'put jobs/2 x']);
  assert.equal(await errors(), '');

  // This reaction causes itself for ever.
  await etcd.put('jobs/loop', 'again');
  await handles(50);
  await etcd.put('other', '');
});

scene('a reaction goes on within a large revision after a kill', async (stage) => {
  const stores = await startForRules(stage);
  const { name, etcd, handled, handles } = storeOf(stores);
  const keys = Array.from({ length: 400 }, (_, at) => `jobs/${1000 + at}`);
  const value = 'v'.repeat(5000);
  await stores.act(
    'object',
    name,
    'burst',
    keys.map((key) => ['put', key, value]),
  );
  await handles(400);
  await etcd.delete('jobs/', { prefix: true });
  await stores.act('crash', name);
  const deleted = async () => (await handled()).slice(400).map((line) => line.split(' ')[1]);
  await handles(800);
  await until('the last key', async () => (await deleted()).at(-1) === keys.at(-1));
  assert.deepEqual([...new Set(await deleted())], keys);
  assert.ok((await deleted()).length <= keys.length + 1);
});

scene('a revision that is too large for a watch is a gap', async (stage) => {
  const stores = await startForRules(stage);
  const { etcd, handled, handles, passUntil } = storeOf(stores);
  for (let at = 0; at < 50; at += 1) await etcd.put(`online/${at}`, 'v'.repeat(100_000));
  await handles(50);
  await etcd.delete('online/', { prefix: true });
  await etcd.put('online/ann', 'x');
  await passUntil('the put', 2000, async () => (await handled()).at(-1) === 'put online/ann x');
  assert.equal((await handled()).at(-2), 'gap online/');
});

scene('live() reads again after a revision that is too large for its watch', async () => {
  const reason = 'kvorum: this member has no memory for the events of revision 3; watch from…';
  const [reads, closed] = [[[{ key: Uint8Array.of(1), value: '' }], []], new AbortController()];
  const source = {
    read: async () => ({ revision: 2, kvs: reads.shift() ?? [] }),
    watch() {
      throw new EtcdError(Code.InvalidArgument, reason);
    },
    calls: { namespace: '', session: { transport: { capabilities: {} } } },
    closedBy: [closed.signal],
    time: REAL_TIME,
  };
  for await (const kvs of new Live(source, { bytes: true })) if (kvs.length === 0) closed.abort();
  assert.deepEqual(reads, []);
});

scene('a running reaction writes nothing into a store that was deleted', async (stage) => {
  const stores = await startForRules(stage);
  const { etcd } = storeOf(stores);
  const calls = () => stores.act('calls');
  const copies = async () => (await calls()).filter((call) => 'copied' in call);
  const keys = async () => (await etcd.get('', { prefix: true })).kvs.map(({ key }) => key);
  await etcd.put('mode', 'slow');
  await etcd.put('jobs/1', 'private');
  await until('the call', async () => (await calls()).length > 0);
  await etcd.destroy();
  await until('the copy', async () => (await copies()).length === 1);
  assert.deepEqual(await keys(), []);

  // This call outlasts the wait, because it ends the history itself.
  await etcd.put('mode', 'destroy');
  await etcd.put('jobs/2', 'private');
  await until('the refusal', async () => (await copies()).length === 2);
  assert.deepEqual([(await copies())[1], await keys()], [{ copied: 10 }, []]);
  await etcd.put('mode', 'slow');
  await etcd.put('jobs/3', 'new');
  await until('the next copy', async () => (await keys()).includes('copy'));
});

scene('history waits for a reaction, and one that has missed changes is told', async (stage) => {
  const stores = await startForRules(stage);
  const { name, etcd, handled, handles, passUntil, errors } = storeOf(stores, { history: 2 });
  const isCompacted = (revision) =>
    etcd.get('k', { revision }).then(
      () => false,
      () => true,
    );
  await etcd.put('mode', 'fail');
  for (let at = 0; at < 10; at += 1) await etcd.put('jobs/1', `${at}`);
  for (let hours = 0; hours < 3; hours += 1) {
    await stores.act('crash', name);
    await stores.act('jump', [name], 3_600_000);
    assert.equal(await isCompacted(2), false);
  }
  await etcd.delete('mode');
  await passUntil('the compaction', 600_000, () => isCompacted(3));
  assert.deepEqual(
    (await handles(10)).map((line) => line.split(' ')[2]),
    [...'0123456789'],
  );

  await etcd.put('mode', 'fail');
  for (const value of ['lost', 'kept']) await etcd.put('jobs/2', value);
  await etcd.compact((await etcd.get('k')).revision);
  await until('the failure', errors);
  await etcd.delete('mode');
  await passUntil('the gap', 600_000, async () => (await handled()).length === 12);
  assert.deepEqual((await handled()).slice(10), ['gap jobs/', 'put jobs/2 kept']);

  await etcd.put('mode', 'fail');
  await etcd.compact((await etcd.put('jobs/2', 'without its past')).revision);
  await until('the failure', errors);
  await etcd.delete('mode');
  await passUntil('the second gap', 600_000, async () => (await handled()).length >= 14);
  assert.deepEqual((await handled()).slice(12), ['gap jobs/', 'put jobs/2 without its past']);
  await stores.act('copy', 'empty', name);
  assert.deepEqual((await handles(16)).slice(14).sort(), ['gap jobs/', 'gap online/']);

  const copy = storeOf(stores);
  await stores.act('copy', name, copy.name);
  assert.deepEqual((await copy.handles(2)).sort(), ['gap jobs/', 'gap online/']);
  await stores.deploy({ vars: { NO_REACTIONS: true } });
  await copy.etcd.put('jobs/3', 'meanwhile');
  await stores.deploy();
  await copy.etcd.get('k');
  assert.equal((await copy.handles(3)).at(-1), 'put jobs/3 meanwhile');
});

scene('a write to a store with reactions does not wait for keys that expire', async (stage) => {
  const stores = await startForRules(stage);
  const { name, etcd, object } = storeOf(stores);
  for (let from = 0; from < 20_000; from += 2000) {
    const then = (at) =>
      Array.from({ length: 100 }, (_, key) => ({
        put: [`k/${from + at}/${key}`, '', { ttl: 600 }],
      }));
    await object(
      'burst',
      Array.from({ length: 20 }, (_, at) => ['txn', { then: then(at) }]),
    );
  }
  await stores.deploy({ vars: { AHEAD_MS: 700_000 } });
  const { revision } = await stores.client(name).put('first', '');
  assert.ok((await etcd.get('k/', { prefix: true, countOnly: true, revision })).count > 0);
});

scene("the manual's lock lets only its holder write", async (stage) => {
  const [, edit, allow] = /^(async function edit.*?)^```.*?^(allow.*?)^```/ms.exec(
    await pageOf('edge-rules.md'),
  );
  const stores = await Stores.start(stage, {
    main: `
      import { Store as Base, readKey, serveApi } from 'kvorum/cloudflare';
      export class Store extends Base {
        options() { return { ${allow} }; }
      }
      export default {
        fetch(request, env) {
          const claims = { user: new URL(request.url).pathname.split('/')[1] };
          return serveApi(request, env.STORES, { store: 'a', access: 'write', claims });
        },
      };`,
  });
  const take = new Function(`return ${edit}`)();
  const [ann, bo] = ['ann', 'bo'].map((user) => stores.kvorum.connect(`${stores.url}/${user}`));
  stage.others.unshift({ end: () => Promise.all([ann.close(), bo.close()]) });
  const lease = await take(ann, 'card', 'ann');
  assert.equal(await take(bo, 'card', 'bo'), undefined);
  for (const key of ['card', 'editors/card']) await assert.rejects(bo.put(key, 'bo'), { code: 7 });
  await ann.put('card', 'text');
  await lease.revoke();
  assert.ok(await take(bo, 'card', 'bo'));
});

scene("the manual's room and job queue work as printed", async (stage) => {
  const posted = [];
  const webhook = createServer(async (request, response) => {
    response.writeHead(posted.push(await text(request)) === 1 ? 503 : 200).end();
  });
  await once(webhook.listen(0, '127.0.0.1'), 'listening');
  stage.ends({ end: () => webhook.close().closeAllConnections() });
  const blocks = [
    ...`${await pageOf('edge-rules.md')}${await pageOf('sessions.md')}`.matchAll(
      /^```js\n(.*?)^```/gms,
    ),
  ];
  const block = (start) => blocks.find(([, code]) => code.startsWith(start))[1];
  const stores = await Stores.start(stage, {
    main: `
      import { serveApi, signToken } from 'kvorum/cloudflare';
      export { Room } from 'room.js';
      export { Queue } from 'queue.js';
      const sign = (env) => ${block('signToken(')}
      export default {
        async fetch(request, env) {
          const [, route] = new URL(request.url).pathname.split('/');
          if (route === 'room') return serveApi(request, env.STORES, { secret: env.SECRET });
          if (route === 'queue') return serveApi(request, env.QUEUES, { store: 'q', access: 'write' });
          return new Response(await sign(env));
        },
      };`,
    files: { 'room.js': block('// room.js'), 'queue.js': block('// queue.js') },
    classes: { STORES: 'Room', QUEUES: 'Queue' },
    vars: { WEBHOOK: `http://127.0.0.1:${webhook.address().port}` },
  });
  const token = await (await fetch(stores.url)).text();
  const room = stores.kvorum.connect(`${stores.url}/room`, { token });
  const queue = stores.kvorum.connect(`${stores.url}/queue`);
  stage.others.unshift({ end: () => Promise.all([room.close(), queue.close()]) });

  await room.put('notes/ann/1', 'mine');
  await assert.rejects(room.put('notes/bob/1', ''), { code: 7 });
  await assert.rejects(room.put('notes/ann/1', 'x'.repeat(501)), /at most 500 characters/);
  await until('the reaction', async () => (await room.get('changed')).count === 1);

  for (const job of ['a', 'b']) await queue.put(`jobs/${crypto.randomUUID()}`, job);
  await until('the jobs', async () => (await queue.get('jobs/', { prefix: true })).count === 0);
  assert.deepEqual(posted, ['a', 'a', 'b']);
});
