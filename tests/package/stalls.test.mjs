// Clients with several members to choose from leave one that is isolated or frozen.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { enableUsers, kvorum, project, start } from './installed.mjs';

const { Clock, connect } = kvorum;
const ROOT = { user: 'root', password: 'secret' };
const next = (iterator) => iterator.next().then(({ value }) => value);

/** A client of all addresses that asks this member first. */
function connectFirst(t, etcd, { url }, options) {
  const client = connect([url, ...etcd.endpoints.filter((other) => other !== url)], options);
  t.after(() => client.close());
  return client;
}

/** Opens a watch and live keys. The function that this returns checks that both hear two puts. */
async function listen(client) {
  const watch = client.watch('key');
  await watch.ready;
  const [events, lists] = [watch, client.live('key')].map((source) =>
    source[Symbol.asyncIterator](),
  );
  await lists.next();
  return async (writer) => {
    await writer.put('key', 'one');
    await writer.put('key', 'two');
    assert.deepEqual([(await next(events)).value, (await next(events)).value], ['one', 'two']);
    while ((await next(lists))[0]?.value !== 'two');
    await Promise.all([events.return(), lists.return()]);
  };
}

for (const fault of ['isolate', 'freeze']) {
  test(`the client of a test cluster goes on after ${fault}`, async (t) => {
    const clock = new Clock();
    const etcd = await start(t, { seed: 1, clock });
    const check = await listen(etcd.client);
    const leadership = await etcd.client.campaign('queue', 'first');
    const waiter = etcd.connect().lock('queue', () => 'locked');
    await clock.advance(500);
    await etcd[fault]('leader');
    await leadership.resign();
    assert.equal(await clock.advanceUntil(waiter), 'locked');
    await clock.advanceUntil(check(etcd.client));
  });
}

describe('a client of several addresses', { concurrency: true, timeout: 60_000 }, () => {
  for (const fault of ['isolate', 'freeze']) {
    test(`goes on with its watches after ${fault}`, async (t) => {
      const etcd = await start(t, ROOT);
      await enableUsers(etcd.client);
      const member = await etcd.member('follower');
      const check = await listen(connectFirst(t, etcd, member, ROOT));
      await etcd[fault](member.name);
      await check(etcd.client);
    });
  }

  test('begins live keys although its first member is frozen', async (t) => {
    const etcd = await start(t);
    const member = await etcd.member(await etcd.freeze('follower'));
    for await (const kvs of connectFirst(t, etcd, member).live('key')) {
      assert.deepEqual(kvs, []);
      break;
    }
  });

  test('leaves a frozen member although each call gives up early', async (t) => {
    const etcd = await start(t);
    const client = connectFirst(t, etcd, await etcd.member(await etcd.freeze('follower')));
    const attempt = () =>
      client.get('key', { signal: AbortSignal.timeout(500) }).catch((error) => {
        if (error.name !== 'TimeoutError') throw error;
      });
    while (!(await attempt()));
  });

  test('lets the process end', async () => {
    assert.equal(
      await project.run(`
      import { connect } from 'kvorum';
      import { cluster } from 'kvorum/testing';
      const client = connect((await cluster()).endpoints);
      const watch = client.watch('key');
      await watch.ready;
      watch.close();
      console.log((await client.get('key')).count);
    `),
      '0\n',
    );
  });

  test('probes, and sooner than a client of one address', async (t) => {
    const etcd = await start(t);
    const paths = [];
    const single = connect(etcd.endpoints[0], {
      fetch: (url, init) => paths.push(new URL(url).pathname) && fetch(url, init),
    });
    t.after(() => single.close());
    await single.watch('key').ready;
    await new Promise((resolve) => {
      let probes = 0;
      const counting = (url, init) => {
        if (url.endsWith('/range')) probes += 1;
        if (probes === 2) resolve();
        return fetch(url, init);
      };
      connectFirst(t, etcd, etcd.members[0], { fetch: counting }).watch('key');
    });
    assert.deepEqual(paths, ['/v3/watch']);
  });
});
