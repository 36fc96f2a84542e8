// Durable Objects in one cluster with a member in Node: all meet at a hub.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { Client } from '../../worker/package/client/client.js';
import { Gateway } from '../../worker/package/client/gateway.js';
import { Workerd } from '../lib/workerd.mjs';

scene('two objects and a member in Node are one cluster', async (stage) => {
  const hub = await stage.hub();
  const [node] = stage.nodes(hub, ['3']);
  const workerd = stage.ends(await Workerd.start({
    KVORUM_RELAY: `${hub.url.replace('http', 'ws').replace(/\/$/, '')}/relay`,
    KVORUM_OBJECTS: '1,2',
  }));
  await workerd.serves('1');
  await workerd.serves('2');
  await workerd.ask('/v3/kv/put', { key: btoa('k'), value: btoa('from an object') });
  assert.equal(await hub.etcdctl.value('k'), 'from an object');
  // Either of the other two is enough.
  await node.kill();
  await workerd.ask('/v3/kv/put', { key: btoa('k'), value: btoa('without Node') }, '2');
  await workerd.serves('1');
  node.start();
  await node.serves();
  await workerd.abort('1');
  await hub.etcdctl.run('put', 'k', 'without an object');
  const { kvs } = await workerd.serves('1', 'k');
  assert.equal(Buffer.from(kvs[0].value, 'base64').toString(), 'without an object');
});

scene('an object joins a cluster by an invitation', async (stage) => {
  const hub = await stage.hub();
  const nodes = stage.nodes(hub, ['1', '2', '3']);
  await Promise.all(nodes.map((node) => node.serves()));
  const workerd = stage.ends(await Workerd.start({
    KVORUM_JOIN: await new Client(new Gateway(hub.url)).invite(),
    KVORUM_OBJECTS: 'edge',
  }));
  await workerd.serves('edge');
  await workerd.ask('/v3/kv/put', { key: btoa('k'), value: btoa('from the edge') });
  assert.equal(await hub.etcdctl.value('k'), 'from the edge');
  assert.match(await hub.etcdctl.run('member', 'list'), /started, edge, /);
});
