// A controlled input in React, Vue and Svelte, which is bound to a key of a store behind a slow network.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { build } from 'esbuild';
import { compile } from 'svelte/compiler';

import { FileServer } from '../lib/files.mjs';
import { Network } from '../lib/network.mjs';
import { startRooms } from '../lib/rooms.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const SVELTE = `
  <script>
    import { live } from 'kvorum/svelte';
    const { etcd, put } = $props();
    const kvs = live(etcd, 'svelte', { optimistic: true, initial: [] });
  </script>
  <input value={$kvs[0]?.value ?? ''} oninput={put('svelte')}>`;

const page = (url, token) => `
  import { StrictMode, createElement, useState } from 'react';
  import { createRoot } from 'react-dom/client';
  import { createApp, h } from 'vue';
  import { mount } from 'svelte';
  import { connect } from './node_modules/kvorum/common.js';
  import { useLive } from 'kvorum/react';
  import { useLive as useVueLive } from 'kvorum/vue';
  import Svelte from './input.js';

  const etcd = connect('${url}/one', { token: '${token}', socket: true });
  const put = (key) => ({ target }) => etcd.put(key, target.value).catch(({ reason }) => (document.title = key + reason));
  function Input() {
    const [status, setStatus] = useState();
    const [kv] = useLive(etcd, new TextEncoder().encode('react'), {
      optimistic: true, initial: [], onStatus: (now) => setStatus(now),
      as: { encode: ({ text }) => text, decode: (text) => ({ text }) },
    });
    return createElement('input', { value: kv?.value.text ?? '', onChange: put('react'), title: JSON.stringify(status) });
  }
  const [ONES, TENS] = [1, 10].map((by) => ({ encode: (value) => '' + value / by, decode: (text) => text * by }));
  const initial = (await etcd.get('scaled', { as: ONES })).kvs;
  function Scaled() {
    const [as, setType] = useState(ONES);
    return createElement('button', { onClick: () => setType(TENS) }, useLive(etcd, 'scaled', { as, initial })[0].value);
  }
  createRoot(scaled).render(createElement(Scaled));
  const Cell = ({ index }) => useLive(etcd, 'cell/' + index)?.[0]?.value;
  createRoot(react).render(createElement(StrictMode, null, createElement(Input)));
  createRoot(cells).render(Array.from({ length: 1000 }, (_, index) => createElement(Cell, { index, key: index })));
  createApp({ setup() {
    const kvs = useVueLive(etcd, 'vue', { optimistic: true, initial: [] });
    return () => h('input', { value: kvs.value[0]?.value ?? '', onInput: put('vue') });
  } }).mount(vue);
  mount(Svelte, { target: svelte, props: { etcd, put } });`;

scene(
  'an input keeps its text and its caret, beside 1,000 hooks on the same socket',
  async (stage) => {
    const { stores } = await startRooms(stage);
    const [{ project }, admin, names] = [
      stores,
      stores.client('ruled'),
      ['react', 'vue', 'svelte'],
    ];
    await admin.put('scaled', '7');
    const network = await Network.start(stage, stores.url);
    await project.write('input.js', compile(SVELTE, { generate: 'client' }).js.code);
    const roots = [...names, 'cells', 'scaled'].map((name) => `<div id="${name}"></div>`).join('');
    await project.write(
      'public/index.html',
      `<!doctype html><link rel="icon" href="data:,">${roots}<script type="module" src="main.js"></script>`,
    );
    await build({
      stdin: {
        contents: page(network.url, await stores.token('ruled', 'write')),
        resolveDir: project.dir,
      },
      bundle: true,
      format: 'esm',
      outfile: join(project.dir, 'public/main.js'),
      nodePaths: [fileURLToPath(new URL('../node_modules', import.meta.url))],
      define: {
        __VUE_OPTIONS_API__: 'true',
        __VUE_PROD_DEVTOOLS__: 'false',
        __VUE_PROD_HYDRATION_MISMATCH_DETAILS__: 'false',
      },
    });
    const site = stage.ends(await FileServer.start(join(project.dir, 'public')));
    const tab = await (await stage.browser(site)).open('/');
    const text = 'estimate the login page';
    for (const name of names) {
      const input = tab.page.locator(`#${name} input`);
      await input.pressSequentially('estimate page', { delay: 30 });
      for (let count = 0; count < 4; count += 1) await input.press('ArrowLeft');
      await tab.page.keyboard.type('the login ', { delay: 60 });
      await until(`the text of ${name}`, async () => (await admin.get(name)).kvs[0].value === text);
      assert.deepEqual(await input.evaluate((one) => [one.value, one.selectionStart]), [text, 19]);
      await input.press('!');
      await until('the reason', async () => (await tab.page.title()) === `${name}no shouting`);
      await until('the refused text to go', async () => (await input.inputValue()) === text);
    }
    assert.equal(
      await tab.page.getAttribute('#react input', 'title'),
      '{"connected":true,"pending":0}',
    );
    await tab.page.click('#scaled button');
    await tab.says('#scaled', /^70$/);
    await stores.act('doze', 'ruled');
    for (let from = 0; from < 1000; from += 100)
      await admin.txn({
        then: Array.from({ length: 100 }, (_, index) => ({ put: [`cell/${from + index}`, 'x'] })),
      });
    await tab.says('#cells', /^x{1000}$/);
    assert.equal((await stores.act('inspect', 'ruled')).sockets, 1);
  },
);
