// No callback of a host calls the wasm module while the module is calling the host.

import assert from 'node:assert/strict';

import { Host } from '../../worker/package/host/host.js';
import { Stage } from '../../web/scripts/stage.js';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { test } from '../lib/slow.mjs';

/**
 * Runs a host on a module that uses every callback in its constructor and in `ask`. Each message to
 * the user calls `hear`. Returns the host, and the calls that have entered the module.
 */
function hostWith(t, hear) {
  const entries = [];
  let depth = 0;
  const enter = (name, work = () => {}) => {
    entries.push(depth === 0 ? name : `${name} within a call`);
    depth += 1;
    work();
    depth -= 1;
  };
  const useCallbacks = (calls) => {
    calls.report({});
    calls.formed(1n);
    calls.reply(1, new Uint8Array(1));
    calls.answer(1, 1, 0, '{}');
    calls.answerBytes(1, 2, new Uint8Array(1));
    calls.send(0, new Uint8Array(1));
  };
  class Member {
    constructor(_options, _disk, calls) {
      this.ask = () => enter('ask', () => useCallbacks(calls));
      enter('new', () => useCallbacks(calls));
    }

    end = () => enter('end');
    linkUp() {}
    setDate() {}
    turn() {}
    wakeAt = () => performance.now() + 60_000;
  }
  const host = new Host({ Member }, {}, (message) => hear(host, message));
  host.stage = new Stage(
    () => enter('glance'),
    () => {},
  );
  host.stage.watch(true);
  host.addPeer(new MessageChannel().port1);
  t.after(() => {
    host.shut();
    host.close();
  });
  host.run();
  return { host, entries };
}

test('the user of a host may call it from every message, and hears them in order', (t) => {
  const heard = [];
  const { host, entries } = hostWith(t, (host, { type }) => {
    heard.push(type);
    host.end(1);
  });
  host.ask(1, 1, '/v3/kv/range', '{}');
  const told = ['report', 'formed', 'server', 'answer', 'answer'];
  assert.deepEqual(heard, [...told, ...told]);
  const after = ['end', 'end', 'end', 'end', 'end', 'glance'];
  assert.deepEqual(entries, ['new', ...after, 'ask', ...after]);
});

scene('a watch that ends from inside an answer leaves the member running', async (stage) => {
  const project = await Project.create(stage.dir);
  await project.run(`
    import assert from 'node:assert/strict';
    import { open } from 'kvorum';
    const etcd = await open();
    const first = (watch) => watch[Symbol.asyncIterator]().next();

    await etcd.put('key', 'a');
    await etcd.compact((await etcd.put('key', 'b')).revision);
    await assert.rejects(first(etcd.watch('key', { revision: 1 })), /compacted/);

    // A watch with 10,000 unread events ends its stream, and opens another when they are read.
    const unread = etcd.watch('many/', { prefix: true });
    await unread.ready;
    const then = Array.from({ length: 100 }, (_, n) => ({ put: ['many/' + n, ''] }));
    for (let round = 0; round < 103; round += 1) await etcd.txn({ then });
    let count = 0;
    for await (const _ of unread) if ((count += 1) === 10_300) break;

    assert.equal((await etcd.get('key')).kvs[0].value, 'b');

    await etcd.call('auth/user/add', { name: 'root', password: 'pw' });
    await etcd.call('auth/user/grant', { user: 'root', role: 'root' });
    await etcd.call('auth/enable');
    await assert.rejects(first(etcd.watch('key')), /user name is empty|permission denied/);
    assert.equal((await etcd.call('auth/status')).enabled, true);
    await etcd.close();
  `);
});
