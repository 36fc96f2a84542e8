// Runs the first block of code of the guides to stores and clusters, as it is printed.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';

import { bundle, pageOf } from '../lib/manual.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';
import { Workerd } from '../lib/workerd.mjs';

const firstBlock = async (page) => /^```\w+\n(.*?)^```/ms.exec(await pageOf(page))[1];

/** The Worker of "Clients of a store", with the check that its reader adds. */
const workerWithLogin = async () =>
  (await firstBlock('edge-access.md')).replace('return undefined;', "return 'ann';");

scene('the Worker of "Clients of a store" signs tokens only after a login', async (stage) => {
  const stores = await Stores.start(stage, { main: await firstBlock('edge-access.md') });
  assert.equal((await fetch(`${stores.url}/token`)).status, 401);
  await stores.deploy({ main: await workerWithLogin() });
  const token = await (await fetch(`${stores.url}/token`)).text();
  const put = (key) => stores.post(token, 'kv/put', { key: btoa(key) });

  assert.equal((await put('board/title')).status, 200);
  assert.equal((await put('elsewhere')).status, 403);
});

scene(
  'the page of "Typing and dragging" types, and shows the end of its session',
  async (stage) => {
    const main = `
    import guide from './guide.js';
    export { Store } from './guide.js';
    let isLoggedIn = true;
    export default {
      async fetch(request, env) {
        if (request.url.endsWith('/logout')) return Response.json((isLoggedIn = false));
        if (request.url.endsWith('/token') && !isLoggedIn) return new Response('', { status: 401 });
        const asset = await env.ASSETS.fetch(request.url);
        return asset.ok ? asset : guide.fetch(request, env);
      },
    };`;
    const files = { 'guide.js': await workerWithLogin() };
    const stores = await Stores.start(stage, { main, files });
    const { project } = stores;
    await project.write('title.jsx', /```jsx\n(.*?)```/s.exec(await pageOf('edge-live.md'))[1]);
    const start = `
    import { createElement } from 'react';
    import { createRoot } from 'react-dom/client';
    import { Title } from './title.jsx';
    createRoot(document.querySelector('div')).render(createElement(Title));`;
    await project.write('public/page.js', await bundle(project, start, { jsx: 'automatic' }));
    await project.write(
      'public/index.html',
      '<div></div><script type="module" src="page.js"></script>',
    );
    await project.write('public/favicon.ico', '');
    stage.expects(/401/);
    const tab = await (await stage.browser(stores)).open('/');
    const token = await (await fetch(`${stores.url}/token`)).text();
    const etcd = stores.kvorum.connect(stores.url, { token });

    await tab.page.locator('input:enabled').pressSequentially('Hello');
    await until('the title', async () => (await etcd.get('board/title')).kvs[0].value === 'Hello');
    await Promise.all([tab.page.waitForResponse(/logout/), tab.page.click('button')]);
    await tab.says('[role=alert]', /logged out/);
    await tab.page.reload();
    await tab.says('[role=alert]', /logged out/);
  },
);

scene('the lines of "Operate a store" copy, upload and download a backup', async (stage) => {
  // workerd alone has no R2, so the bucket is a Map.
  const main = `
    import { store } from 'kvorum/cloudflare';
    export { Store } from 'kvorum/cloudflare';

    async function guide(env) {
      ${await firstBlock('edge-data.md')}
    }

    export default {
      async fetch(request, { STORES }) {
        if (!request.url.endsWith('/guide')) return new Response();
        const objects = new Map();
        const put = async (name, body) => objects.set(name, await new Response(body).blob());
        await store(STORES, 'tenant-42').put('color', 'red');
        const download = await guide({ STORES, BUCKET: { put } });
        await store(STORES, 'uploaded').restore(objects.get('tenant-42.db'));
        await store(STORES, 'downloaded').restore(await download.blob());
        const color = async (name) => (await store(STORES, name).get('color')).kvs[0].value;
        return Response.json(await Promise.all(['copy', 'uploaded', 'downloaded'].map(color)));
      },
    };`;
  const stores = await Stores.start(stage, { main });

  assert.deepEqual(await (await fetch(`${stores.url}/guide`)).json(), ['red', 'red', 'red']);
});

scene('the requests of "Clusters on Cloudflare" put, read and watch a key', async (stage) => {
  const [start, ...requests] = (await firstBlock('../worker/cloudflare/README.md')).split('\n');
  // That command builds the project and runs it under workerd. Here the project is already built.
  assert.match(start, /^cargo xtask edge /);
  const workerd = stage.ends(await Workerd.start());
  await workerd.serves('1');
  const script = requests.join('\n').replaceAll('localhost:8787', new URL(workerd.url).host);
  // The watch ends with workerd, and the shell with the watch.
  const shell = spawn('sh', ['-ec', script], { stdio: ['ignore', 'pipe', 'ignore'] });
  let printed = '';
  shell.stdout.on('data', (text) => (printed += text));

  await until('the watch to be created', () => printed.includes('"created":true'));
  assert.match(printed, /"value":"YmFy"/);
});
