// The faults of `kvorum/testing`, as the package's own client sees them.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { enableUsers, kvorum, start } from './installed.mjs';

const { Clock, Code } = kvorum;
const ROOT = { user: 'root', password: 'secret' };
const TIMED_OUT = { code: Code.Unavailable, message: 'etcdserver: request timed out' };
const LOST = { code: Code.Unavailable, message: /connection lost/ };

/** A test with a cluster in simulated time. */
function faultTest(name, play, options) {
  test(name, { timeout: 60_000 }, async (t) => {
    const clock = new Clock();
    await play(await start(t, { seed: 1, clock, ...options }), clock, t);
  });
}

const valueOf = async (client, key, options) => (await client.get(key, options)).kvs[0]?.value;
const own = async (etcd, name, key) =>
  valueOf((await etcd.member(name)).client, key, { serializable: true });
const next = (watch) =>
  watch[Symbol.asyncIterator]()
    .next()
    .then(({ value }) => value);

faultTest('after a crash another member leads, and a restart catches up', async (etcd, clock) => {
  assert.deepEqual(
    etcd.members.map(({ name }) => name),
    ['m1', 'm2', 'm3'],
  );
  const watch = etcd.client.watch('key');
  await watch.ready;
  const { name, client } = await etcd.member('leader');
  assert.equal(await etcd.crash('leader'), name);
  assert.notEqual((await etcd.member('leader')).name, name);
  await etcd.client.put('key', 'new');
  assert.equal((await next(watch)).value, 'new');
  await assert.rejects(clock.advanceUntil(client.put('key', 'no')), {
    code: Code.Unavailable,
    message: /m1 is down/,
  });
  assert.equal(await etcd.restart(name), name);
  assert.equal(await own(etcd, name, 'key'), 'new');
});

faultTest(
  'a restart keeps each write that was answered, and no other',
  async (etcd) => {
    await etcd.client.put('answered', 'yes');
    const unsynced = assert.rejects(etcd.client.put('unsynced', 'yes'), LOST);
    assert.equal(await etcd.restart('m1'), 'm1');
    await unsynced;
    assert.equal(await valueOf(etcd.client, 'answered'), 'yes');
    assert.equal(await valueOf(etcd.client, 'unsynced'), undefined);
  },
  { members: 1 },
);

faultTest('a store that was flushed survives the crash of all members', async (etcd) => {
  const value = 'x'.repeat(100_000);
  for (let index = 0; index < 40; index += 1) await etcd.client.put(`key${index}`, value + index);
  for (const { name } of etcd.members) await etcd.crash(name);
  await etcd.recover();
  for (const { client } of etcd.members) {
    assert.equal((await client.get('key', { prefix: true, countOnly: true })).count, 40);
    assert.equal(await valueOf(client, 'key7'), `${value}7`);
  }
});

faultTest(
  'a frozen leader answers nothing until it is thawed, and follows then',
  async (etcd, clock) => {
    const { name, client } = await etcd.member('leader');
    assert.equal(await etcd.freeze('leader'), name);
    const read = client.get('key');
    await etcd.client.put('key', 'new');
    await assert.rejects(clock.advanceUntil(read, 10_000), /still pending/);
    assert.equal(await etcd.thaw(name), name);
    assert.equal((await clock.advanceUntil(read)).kvs[0].value, 'new');
    assert.equal((await client.status()).isLeader, false);
  },
);

faultTest(
  'an isolated member serves old data and no write, until it is healed',
  async (etcd, clock) => {
    await etcd.client.put('key', 'old');
    const name = await etcd.isolate('leader');
    await etcd.client.put('key', 'new');
    assert.equal(await own(etcd, name, 'key'), 'old');
    assert.equal((await (await etcd.member(name)).client.status()).leaderId, '0');
    await assert.rejects(
      clock.advanceUntil((await etcd.member(name)).client.put('key', 'no')),
      TIMED_OUT,
    );
    await etcd.restart(name);
    assert.notEqual(await own(etcd, name, 'key'), 'new');
    const { raftTerm } = await etcd.client.status();
    await etcd.heal();
    assert.equal(await own(etcd, name, 'key'), 'new');
    assert.equal((await etcd.client.status()).raftTerm, raftTerm);
  },
);

faultTest(
  'a split parts the named members from the rest',
  async (etcd) => {
    const side = await etcd.split('follower', 'leader');
    assert.deepEqual(side, ['m2', 'm1']);
    await etcd.client.put('key', 'new');
    await etcd.dropConnections();
    const values = await Promise.all(etcd.members.map(({ name }) => own(etcd, name, 'key')));
    assert.deepEqual(values, [undefined, undefined, 'new', 'new', 'new']);
    await etcd.heal();
    assert.equal(new Set(await etcd.split('follower', 'follower')).size, 2);
  },
  { members: 5 },
);

faultTest(
  'slow links delay writes by simulated time, and one slow follower does not',
  async (etcd, clock) => {
    const timeOfPut = async () => {
      const before = clock.now();
      await clock.advanceUntil(etcd.client.put('key', `${before}`));
      return clock.now() - before;
    };
    assert.equal(await etcd.slow(150), undefined);
    assert.equal(await timeOfPut(), 300);
    await etcd.heal();
    const name = await etcd.slow(5000, 'follower');
    assert.equal(await timeOfPut(), 0);
    await etcd.dropConnections();
    assert.notEqual(await own(etcd, name, 'key'), await valueOf(etcd.client, 'key'));
    await etcd.heal();
    assert.equal(await own(etcd, name, 'key'), await valueOf(etcd.client, 'key'));
  },
);

faultTest(
  'without a majority writes time out, leases are lost, and recover undoes all',
  async (etcd, clock) => {
    const lease = await etcd.client.lease(5);
    await etcd.noSpace();
    await etcd.loseAnswer('key');
    assert.deepEqual(await etcd.loseMajority(), ['m1', 'm2']);
    assert.equal((await etcd.client.status()).leaderId, '0');
    await assert.rejects(clock.advanceUntil(etcd.client.delete('key')), TIMED_OUT);
    assert.equal(lease.signal.aborted, true);
    await etcd.isolate('m1');
    await etcd.freeze('m3');
    await etcd.slow(20_000);
    await etcd.recover();
    for (const { client } of etcd.members) await client.put('key', 'value');
  },
);

faultTest(
  'an expired lease takes its keys from all members, and its holder notices',
  async (etcd, clock) => {
    const lease = await etcd.client.lease(30);
    await etcd.client.put('key', 'value', { lease });
    await etcd.expireLease(lease);
    for (const { name } of etcd.members) assert.equal(await own(etcd, name, 'key'), undefined);
    await clock.advance(10_000);
    assert.match(lease.signal.reason.message, /lease not found/);
    await assert.rejects(etcd.expireLease(lease.id), {
      code: Code.NotFound,
      message: /does not exist/,
    });
    await etcd.expireLease((await etcd.client.lease(30, { id: '-5' })).id);
  },
);

faultTest('after compact all open watches hear compacted, and live keys go on', async (etcd) => {
  const watches = etcd.members.map(({ client }) => client.watch('', { prefix: true }));
  const lists = etcd.client.live('key')[Symbol.asyncIterator]();
  await lists.next();
  const compactRevision = await etcd.compact();
  for (const watch of watches)
    await assert.rejects(next(watch), { code: Code.OutOfRange, compactRevision });
  await assert.rejects(
    etcd.client.get('key', { revision: compactRevision - 1 }),
    /has been compacted/,
  );
  assert.equal((await etcd.client.get('', { prefix: true })).count, 0);
  await etcd.client.put('key', 'new');
  assert.equal((await lists.next()).value[0].value, 'new');
  await lists.return();
});

faultTest('NOSPACE refuses puts but not deletions or compactions', async (etcd) => {
  await etcd.client.put('key', 'value');
  await etcd.noSpace();
  for (const { client } of etcd.members) {
    await assert.rejects(client.put('key', 'no'), {
      code: Code.ResourceExhausted,
      message: /database space exceeded/,
    });
  }
  const { revision } = await etcd.client.delete('key');
  assert.deepEqual([await etcd.compact(), await etcd.compact()], [revision, revision]);
  await etcd.recover();
  assert.deepEqual((await etcd.client.status()).errors, []);
});

faultTest(
  'dropped connections fail the calls under way, and a watch misses nothing',
  async (etcd) => {
    const { name, client } = await etcd.member('follower');
    const watch = client.watch('key');
    await watch.ready;
    await etcd.freeze(name);
    const failed = assert.rejects(client.put('other', 'value'), LOST);
    await etcd.client.put('key', 'new');
    assert.equal(await etcd.dropConnections(name), name);
    await failed;
    await etcd.thaw(name);
    assert.equal((await next(watch)).value, 'new');
  },
);

faultTest('only a write of the key loses its answer, once, and is applied', async (etcd) => {
  const { client } = etcd;
  const writes = {
    put: () => client.put('a/key', 'value'),
    namespace: () => client.namespace('a/').put('key', 'value'),
    else: () =>
      client.txn({
        if: [{ key: 'none', version: 1 }],
        else: [{ get: 'a' }, { put: ['a/key', ''] }],
      }),
    nested: () => client.txn({ then: [{ txn: { then: [{ delete: 'a/key' }] } }] }),
    prefix: () => client.delete('a/', { prefix: true }),
    fromKey: () => client.delete('a/', { fromKey: true }),
  };
  for (const [name, write] of Object.entries(writes)) {
    await client.put('a/key', 'before');
    await etcd.loseAnswer('a/key');
    await client.put('a/key2', 'value');
    await client.delete('a/key2', { prefix: true });
    await client.txn({ if: [{ key: 'none', version: 1 }], then: [{ put: ['a/key', 'no'] }] });
    await assert.rejects(client.put('a/key', 'no', { lease: '7' }), /lease not found/);
    await assert.rejects(write(), TIMED_OUT, name);
    assert.notEqual(await valueOf(client, 'a/key'), 'before', name);
  }
  await etcd.loseAnswer('a/key');
  await client.delete('a/key');
  await assert.rejects(client.put('a/key', 'value'), TIMED_OUT);
  await client.put('a/key', 'value');
});

faultTest('faults need no login, and ended tokens are refused by all members', async (etcd) => {
  await enableUsers(etcd.client);
  const root = etcd.connect(ROOT);
  const { token } = await root.call('auth/authenticate', { name: 'root', password: 'secret' });
  await etcd.connect({ token }).put('key', 'value', { lease: await root.lease(30, { id: '7' }) });
  await etcd.endTokens();
  for (const { name } of etcd.members) {
    await assert.rejects(etcd.connect({ member: name, token }).get('key'), {
      message: 'etcdserver: invalid auth token',
    });
  }
  assert.equal(await valueOf(root, 'key'), 'value');
  await etcd.expireLease(7);
  await etcd.compact();
  await etcd.noSpace();
  await etcd.loseMajority();
  await etcd.recover();
  assert.equal((await root.put('key', 'new', { prevKv: true })).prevKv, undefined);
  await assert.rejects(etcd.client.get('key'), /user name is empty/);
});

faultTest('a fault that cannot happen says why, and the next one works', async (etcd) => {
  await assert.rejects(etcd.crash('m4'), /no member "m4": use m1, m2, m3, leader or follower/);
  await assert.rejects(etcd.crash(), /no member undefined/);
  await assert.rejects(etcd.thaw('leader'), /m1 is not frozen/);
  await assert.rejects(etcd.split(), /both sides/);
  await assert.rejects(etcd.split('m1', 'm2', 'm3'), /both sides/);
  await assert.rejects(etcd.slow('m1', 100), /delay of 0 to/);
  await assert.rejects(etcd.slow(Infinity), /and not Infinity$/);
  await assert.rejects(etcd.loseAnswer(''), /needs a key/);
  for (const id of ['7g', '', '0x', 'f'.repeat(17), 2 ** 60, 2n ** 63n, undefined])
    await assert.rejects(etcd.expireLease(id), /takes a lease/);
  assert.throws(() => etcd.connect({ member: 'leader' }), /use one of m1, m2, m3/);
  await etcd.freeze('m2');
  await assert.rejects(etcd.freeze('m2'), /m2 is frozen already/);
  assert.deepEqual(await Promise.all([etcd.crash('m1'), etcd.crash('m2')]), ['m1', 'm2']);
  for (const fault of ['crash', 'freeze', 'dropConnections'])
    await assert.rejects(etcd[fault]('m1'), /m1 is down/);
  for (const [fault, argument] of [
    ['crash', 'leader'],
    ['crash', 'follower'],
    ['compact'],
    ['noSpace'],
    ['expireLease', 1],
    ['loseMajority'],
  ]) {
    await assert.rejects(
      etcd[fault](argument),
      /no leader.*m1 is down, m2 is down, m3 runs.*recover/,
    );
  }
  await etcd.recover();
  await assert.rejects(etcd.split('follower', 'follower', 'follower'), /no follower is left/);
  await etcd.slow(60_000);
  await etcd.crash('leader');
  await assert.rejects(etcd.crash('leader'), /waited 30 s in vain for a leader.*heal/);
  await etcd.recover();
  await etcd.client.put('key', 'value');
});

faultTest(
  'a lease expires by its id as etcdctl prints it, unless that can mean two',
  async (etcd) => {
    const grant = (id) => etcd.client.lease(30, { id: `${id}`, keepAlive: false });
    for (const [id, text] of [
      [0x7c, '000000000000007c'],
      [0x7c, '0x7C'],
      [0x10, '10'],
      [10, '10'],
      [-5, '-5'],
    ]) {
      const lease = await grant(id);
      await etcd.expireLease(text);
      assert.equal(await lease.timeToLive(), -1, text);
    }
    const [decimal, hexadecimal] = [await grant(10), await grant(0x10)];
    await assert.rejects(
      etcd.expireLease('10'),
      /in decimal, and of another in hexadecimal: write 0x10 or 0xa/,
    );
    await etcd.expireLease(decimal);
    await assert.rejects(etcd.expireLease(10), /does not exist/);
    await etcd.expireLease('0000000000000010');
    assert.equal(await hexadecimal.timeToLive(), -1);
  },
);

faultTest('at most 1,000 answers wait to be lost', async (etcd) => {
  for (let index = 0; index < 1000; index += 1) await etcd.loseAnswer('key');
  await assert.rejects(etcd.loseAnswer('key'), /1000 answers wait to be lost.*recover/);
  await assert.rejects(etcd.client.put('key', 'value'), TIMED_OUT);
  await etcd.loseAnswer('key');
});

for (const [state, fault] of [
  ['running', 'heal'],
  ['down', 'crash'],
]) {
  faultTest(`a member that was removed while ${state} cannot start again`, async (etcd, clock) => {
    await clock.advance(10_000);
    const { id } = (await etcd.client.members()).find(({ name }) => name === 'm3');
    await etcd[fault]('m3');
    await clock.advanceUntil(etcd.client.call('cluster/member/remove', { ID: id }));
    for (let attempt = 0; attempt < 2; attempt += 1) {
      await assert.rejects(
        etcd.restart('m3'),
        /m3 was removed from the cluster, and cannot start again/,
      );
      await etcd.recover();
    }
    await assert.rejects(etcd.freeze('m3'), /m3 was removed/);
    await etcd.client.put('key', 'value');
  });
}

faultTest(
  'one member cannot be isolated',
  async (etcd) => {
    await assert.rejects(
      etcd.isolate('m1'),
      /nobody to isolate m1 from: the cluster has one member/,
    );
  },
  { members: 1 },
);

faultTest('a fault that times out on slow links names them', async (etcd) => {
  for (const fault of ['noSpace', 'compact']) {
    await etcd.slow(5000);
    await assert.rejects(etcd[fault](), /links take up to 5000 ms.*heal\(\)/);
    await etcd.recover();
  }
});

faultTest(
  'a saved state with a flipped bit is refused',
  async (etcd) => {
    await etcd.client.put('key', 'last write');
    const state = Buffer.from(await etcd.save());
    const ends = Array.from({ length: 64 }, (_, index) => [index, state.length - 1 - index]).flat();
    for (const at of [state.indexOf('last write'), ...ends]) {
      const flipped = Buffer.from(state);
      flipped[at] ^= 1;
      await assert.rejects(
        kvorum.cluster({ state: flipped }),
        /not what save\(\) has returned/,
        `byte ${at}`,
      );
    }
  },
  { members: 1 },
);

test('options are checked', async () => {
  await assert.rejects(
    kvorum.cluster({ member: 3 }),
    /no option member; the nearest one is members/,
  );
  for (const members of [0, 10, '3'])
    await assert.rejects(kvorum.cluster({ members }), /1 to 9 members/);
  await assert.rejects(kvorum.cluster({ members: '3' }), /and not the string "3"$/);
  await assert.rejects(kvorum.open({ members: '3' }), /and not the string "3"$/);
  await assert.rejects(kvorum.cluster({ seed: '1' }), /seed is a number, and not the string "1"$/);
  await assert.rejects(kvorum.cluster({ clock: Clock }), /clock is a Clock/);
});

test(
  'close ends the faults, calls and watches that are under way',
  { timeout: 60_000 },
  async (t) => {
    for (const clock of [undefined, new Clock()]) {
      const etcd = await start(t, { clock });
      await etcd.crash('m3');
      await etcd.freeze('m2');
      const [, frozen, down] = etcd.members.map(({ client }) => client);
      const waiting = [
        frozen.put('key', 'value'),
        down.get('key'),
        next(frozen.watch('key')),
        next(down.watch('key')),
        etcd.restart('m3'),
        etcd.recover(),
      ].map((promise) => assert.rejects(promise, /is closed/));
      await new Promise((resume) => setImmediate(resume));
      await etcd.close();
      await Promise.all(waiting);
      await assert.rejects(etcd.heal(), /this cluster is closed/);
      for (const url of etcd.endpoints)
        await assert.rejects(fetch(`${url}/version`), ({ cause }) => cause.code === 'ECONNREFUSED');
    }
  },
);

test('close ends a fault that waits for an election', async (t) => {
  const etcd = await start(t);
  const { client } = await etcd.member('leader');
  const failed = assert.rejects(etcd.isolate('leader'), /this cluster is closed/);
  await client.status();
  await client.status();
  await etcd.close();
  await failed;
});

faultTest('closing a client leaves the cluster to the others', async (etcd) => {
  const other = etcd.connect();
  const heard = next(other.watch('key'));
  await etcd.client.close();
  await assert.rejects(etcd.client.get('key'), /client is closed/);
  await etcd.dropConnections();
  await other.put('key', 'value');
  assert.equal((await heard).value, 'value');
});

faultTest(
  'a saved state opens many times, each with its own data',
  async (etcd, _, t) => {
    await enableUsers(etcd.client);
    const lease = await etcd.client.lease(60, { keepAlive: false });
    const { revision } = await etcd.client.put('key', 'saved', { lease });
    const state = await etcd.save();
    await etcd.client.put('key', 'later');
    for (const options of [{ seed: 1, clock: new Clock() }, {}]) {
      const copy = await start(t, { state: Buffer.from(state), ...ROOT, ...options });
      for (const { client } of copy.members)
        assert.equal((await client.get('key')).kvs[0].lease, lease.id);
      assert.notEqual((await copy.client.lease(60, { keepAlive: false })).id, lease.id);
      assert.equal((await copy.client.put('key', 'changed')).revision, revision + 1);
    }
    await assert.rejects(
      kvorum.cluster({ state, members: 5 }),
      /holds a cluster of 3, and not of 5/,
    );
    for (const bad of [state.subarray(0, -1), new Uint8Array(0), 'state.bin', {}]) {
      await assert.rejects(kvorum.cluster({ state: bad }), /not what save\(\) has returned/);
    }
  },
  ROOT,
);
