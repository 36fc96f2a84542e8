// The value of `live()` is current, or undefined. hooks.test.mjs has the frameworks' bindings.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';
import { kvorum, project } from './installed.mjs';

/** The ways in which the updates of a view stop. */
const ENDS = {
  'its last listener leaves': ({ stop }) => stop(),
  'its signal is aborted': ({ aborter }) => aborter.abort(),
  'its client closes': ({ etcd }) => etcd.close(),
};

for (const [how, end] of Object.entries(ENDS)) {
  scene(`a view has no value once ${how}`, async (stage) => {
    for (const options of [{}, { initial: [] }, { optimistic: true }]) {
      const [etcd, aborter] = [await kvorum.open(), new AbortController()];
      stage.ends({ end: () => etcd.close() });
      await etcd.put('k', 'old');
      const view = etcd.live('k', { ...options, signal: aborter.signal });
      const stop = view.subscribe(
        () => {},
        () => {},
      );
      await until('the value', () => view.value[0].value === 'old');
      await end({ etcd, aborter, stop });
      await until('the value to go', () => view.value === undefined);
    }
  });
}

scene('a subscriber is told to drop its keys when the client closes', async () => {
  const etcd = await kvorum.open();
  const view = etcd.live('k');
  await new Promise((dropped, failed) => view.subscribe(() => etcd.close(), failed, dropped));
  assert.equal(view.value, undefined);
});

scene('a view that fails keeps neither its keys nor its initial ones', async (stage) => {
  const etcd = await kvorum.open();
  stage.ends({ end: () => etcd.close() });
  await etcd.put('k', 'old');
  const initial = (await etcd.get('k')).kvs;
  for (const [key, options] of [
    ['k', {}],
    ['', { initial }],
  ]) {
    const aborter = new AbortController();
    const view = etcd.live(key, { ...options, signal: aborter.signal });
    // This is how the bindings for Vue and Svelte follow a view.
    let shown = view.value;
    const drop = () => (shown = view.value);
    const hear = (kvs) => {
      shown = kvs;
      aborter.abort();
    };
    await new Promise((failed) => view.subscribe(hear, failed, drop));
    assert.equal(shown, undefined, key);
  }
});

scene('a new listener gets no value from before', async (stage) => {
  const etcd = await kvorum.open();
  stage.ends({ end: () => etcd.close() });
  const view = etcd.live('k/', { prefix: true, optimistic: true });
  const first = async () => {
    for await (const kvs of view) return kvs.map(({ value }) => value);
  };
  await etcd.put('k/1', 'old');
  assert.deepEqual(await first(), ['old']);
  await etcd.put('k/1', 'new');
  const [values] = await Promise.all([first(), etcd.put('k/2', 'own')]);
  assert.equal(values[0], 'new');
});

scene(
  "a view has no value after its Worker's request, until the next one listens",
  async (stage) => {
    const main = `
    import { store } from 'kvorum/cloudflare';
    export { Store } from 'kvorum/cloudflare';
    let view;
    export default {
      async fetch(request, env) {
        const [, action, value] = new URL(request.url).pathname.split('/');
        if (action === 'put') await store(env.STORES, 'a').put('k', value);
        view ??= store(env.STORES, 'a').live('k');
        if (action === 'await') await new Promise((resolve) => view.subscribe(([kv]) => kv.value === value && resolve()));
        if (action === 'listen') await new Promise((resolve, reject) => view.subscribe(resolve, reject));
        return new Response(view.value?.[0]?.value ?? 'none');
      },
    };`;
    const { url } = await Stores.start(stage, { main, clock: false });
    const ask = async (path) => (await fetch(`${url}/${path}`)).text();
    for (const value of ['on', 'off']) {
      await ask(`put/${value}`);
      assert.equal(await ask('listen'), value);
      await until('the value to go', async () => (await ask('read')) === 'none');
    }
    // This request subscribes before the end of the last one is noticed.
    await ask('listen');
    assert.deepEqual((await Promise.all([ask('await/later'), ask('put/later')]))[0], 'later');
  },
);

scene('a binding tells a range without keys from one that it has not read', async (stage) => {
  await project.write('binding.js', "export * from 'kvorum/svelte';");
  const { live, UNREAD } = await import(pathToFileURL(join(project.dir, 'binding.js')));
  const etcd = await kvorum.open();
  stage.ends({ end: () => etcd.close() });
  const initial = [{ key: 'first', value: 'v' }];
  live(etcd, 'first', { initial });
  const shown = [];
  stage.ends({ end: live(etcd, 'missing', { initial }).subscribe((kvs) => shown.push(kvs)) });
  await until('the read', () => shown.length === 2);
  assert.deepEqual(shown, [[], []]);
  assert.equal(shown[0], UNREAD);
  assert.notEqual(shown[1], UNREAD);
});
