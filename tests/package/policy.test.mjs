// The package in a page with a strict content security policy, or without Workers.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';

import { build } from 'vite';

import { FileServer } from '../lib/files.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { PAGE } from './recipes.mjs';

/** The policy that the manual recommends. */
const POLICY = `default-src 'none'; ${/^Content-Security-Policy: (.*)$/m.exec(PAGE)[1]}`;

/** Runs two clusters: one in memory, and one on files with its members in threads. */
const SCRIPT = `
  import { open } from './node_modules/kvorum/browser/index.js';
  const print = (text) => document.querySelector('pre').append(text);
  try {
    for (const options of [{}, { dir: 'data', members: 3 }]) {
      const etcd = await open(options);
      await etcd.put('key1', 'value1');
      print((await etcd.get('key1')).kvs[0].value + ' ');
      await etcd.close();
    }
    print('closed.');
  } catch (error) {
    print(error.kind + ' ' + error + '.');
  }
`;

/** Serves a directory with this policy. */
async function serve(stage, dir, policy) {
  const files = stage.ends(await FileServer.start(dir));
  const server = createServer(async ({ url }, response) => {
    const answer = await fetch(files.url + url);
    const headers = {
      'Access-Control-Allow-Origin': '*',
      'Content-Security-Policy': policy,
      'Content-Type': answer.headers.get('Content-Type'),
    };
    response.writeHead(answer.status, headers).end(Buffer.from(await answer.arrayBuffer()));
  }).listen(0, '127.0.0.1');
  stage.ends({
    end() {
      server.close();
      server.closeAllConnections();
    },
  });
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${server.address().port}` };
}

async function writePage(project, script) {
  await project.write('favicon.ico', '');
  await project.write(
    'index.html',
    `<!doctype html><title>kvorum</title><pre></pre><script type="module" src="${script}"></script>`,
  );
}

async function read(stage, dir, policy) {
  const browser = await stage.browser(await serve(stage, dir, policy));
  const { page } = await browser.open('/');
  await until('the script to end', async () => (await page.innerText('pre')).endsWith('.'));
  return page.innerText('pre');
}

scene(
  'members run in memory and on threads under a strict content security policy',
  async (stage) => {
    const project = await Project.create(stage.dir);
    await writePage(project, './main.js');
    await project.write('main.js', SCRIPT);
    assert.equal(await read(stage, project.dir, POLICY), 'value1 value1 closed.');
    // The error names what the policy lacks.
    stage.expects(/Content Security Policy/);
    assert.match(await read(stage, project.dir, "default-src 'self'"), /Content Security Policy/);
    assert.match(
      await read(stage, project.dir, POLICY.replace("worker-src 'self'", "worker-src 'none'")),
      /^value1 NoStorage .*worker-src/,
    );
  },
);

scene('members run from a CDN, as plain modules and in a bundle', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const cdn = await serve(stage, project.dir, '');
  const [, advised] = /^Content-Security-Policy: (.*blob:.*)$/m.exec(PAGE);
  const policy = `default-src 'self'; ${advised.replaceAll('https://cdn.example.com', cdn.url)}`;
  await project.write('main.js', SCRIPT);
  await writePage(project, `${cdn.url}/main.js`);
  assert.equal(await read(stage, project.dir, policy), 'value1 value1 closed.');

  await writePage(project, './main.js');
  await build({ root: project.dir, base: `${cdn.url}/dist/`, logLevel: 'error' });
  await project.write('dist/favicon.ico', '');
  const dist = join(project.dir, 'dist');
  assert.equal(await read(stage, dist, policy), 'value1 value1 closed.');
  stage.expects(/Content Security Policy/);
  assert.match(await read(stage, dist, policy.replace('blob:', '')), /^value1 NoStorage .*blob:/);
});

scene(
  'a shared worker that can start no Worker is told what to do',
  async (stage) => {
    const project = await Project.unpack(stage.dir);
    await writePage(project, './main.js');
    await project.write(
      'main.js',
      `new SharedWorker('shared.js', { type: 'module' }).port.onmessage = ({ data }) =>
        document.querySelector('pre').append(data);`,
    );
    await project.write(
      'shared.js',
      `import { open, openStore, restoreStore } from './node_modules/kvorum/browser/index.js';
      // Newer versions of Chromium may have it here, as Firefox does. A service worker never has.
      delete self.Worker;
      onconnect = async ({ ports: [port] }) => {
        const outcomes = await Promise.allSettled([
          openStore({ dir: 'data' }),
          restoreStore({ dir: 'other', backup: new Uint8Array(1) }),
          open({ members: 3 }),
          open({ members: 3, threads: false }),
        ]);
        const shown = outcomes.map(({ reason }) => reason?.kind ?? reason ?? 'opened');
        port.postMessage(shown + ' ' + outcomes[0].reason + '.');
      };`,
    );
    const expected = /^NoStorage,NoStorage,NoStorage,opened .*call kvorum in a page/;
    assert.match(await read(stage, project.dir, POLICY), expected);
  },
  { chromium: 'other browsers are not driven in shared workers' },
);
