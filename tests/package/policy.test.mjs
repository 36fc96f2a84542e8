// The package in a page with a strict content security policy.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';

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
    print(error + '.');
  }
`;

/** Serves a directory with this policy. */
async function serve(stage, dir, policy) {
  const files = stage.ends(await FileServer.start(dir));
  const server = createServer(async ({ url }, response) => {
    const answer = await fetch(files.url + url);
    const headers = {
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
    await project.write('favicon.ico', '');
    await project.write(
      'index.html',
      '<!doctype html><title>kvorum</title><pre></pre>' +
        '<script type="module" src="./main.js"></script>',
    );
    await project.write('main.js', SCRIPT);
    assert.equal(await read(stage, project.dir, POLICY), 'value1 value1 closed.');
    // The error names what the policy lacks.
    stage.expects(/Content Security Policy/);
    assert.match(await read(stage, project.dir, "default-src 'self'"), /Content Security Policy/);
    assert.match(
      await read(stage, project.dir, POLICY.replace("worker-src 'self'", "worker-src 'none'")),
      /^value1 .*worker-src/,
    );
  },
);
