// Runs docs/peers.md as it is printed, with wrangler and two browsers behind 150 ms of delay.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { appendFile, cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { need } from '../lib/env.mjs';
import { pageOf, writeExamples } from '../lib/manual.mjs';
import { Project } from '../lib/package.mjs';
import { Operator, TESTED_WORKER } from '../lib/peers.mjs';
import { freePorts } from '../lib/ports.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { startSlowLine } from '../lib/slow_line.mjs';
import { until } from '../lib/until.mjs';

const NODE = `node-${process.platform}-${process.arch}`;

/** Runs the page's commands. Returns the port of wrangler, and the secrets. `settings` are added to wrangler.jsonc, and `variable` replaces its MEMBERS. */
async function deploy(stage, settings = '', variable = '') {
  const project = await Project.create(stage.dir);
  const { dir } = project;
  const text = await pageOf('peers.md');
  const block = (language) => text.match(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's'))[1];
  await writeExamples(project, 'peers.md');
  await project.write('index.html', block('html'));
  await project.write('tested.js', TESTED_WORKER);
  await project.install([`${NODE}@22.24.0`]);
  await cp(need('KVORUM_PACKAGE'), join(dir, 'kvorum-VERSION.tgz'));
  const env = {
    ...process.env,
    PATH: `${join(dir, 'node_modules', NODE, 'bin')}:${process.env.PATH}`,
    XDG_CONFIG_HOME: dir,
    // No tool may ask Cloudflare for anything.
    WRANGLER_SEND_METRICS: 'false',
    WRANGLER_SEND_ERROR_REPORTS: 'false',
    WRANGLER_HIDE_BANNER: 'true',
    CLOUDFLARE_CF_FETCH_ENABLED: 'false',
  };
  const commands = block('sh').trim().split('\n');
  const [port, inspector] = await freePorts(2);
  const config = block('jsonc')
    .replace('"vars": {', `${settings.replace('8787', port)} $&`)
    .replace(/"MEMBERS": \d/, (printed) => variable || printed);
  await project.write('wrangler.jsonc', config);
  const vite = await readFile(join(dir, 'vite.config.js'), 'utf8');
  await project.write('vite.config.js', vite.replace('localhost:8787', `127.0.0.1:${port}`));
  const dev = `${commands.pop()} tested.js --ip 127.0.0.1 --port ${port} --inspector-port ${inspector}`;
  await promisify(execFile)('sh', ['-ec', commands.join('\n')], { cwd: dir, env });
  // By this copy of the package, the test becomes a further client of each page's member.
  await cp(join(dir, 'node_modules/kvorum'), join(dir, 'dist/lib'), { recursive: true });
  const run = (command) => {
    const child = spawn('sh', ['-c', command], { cwd: dir, env, stdio: 'ignore', detached: true });
    stage.ends({ end: () => process.kill(-child.pid, 'SIGKILL') });
  };
  run(dev);
  const lines = (await readFile(join(dir, '.dev.vars'), 'utf8')).split('\n');
  return { port, dir, run, ...Object.fromEntries(lines.map((line) => line.split('='))) };
}

async function visit(stage, port, user, key, delayMs) {
  const line = await startSlowLine(stage, 5_000_000, port, delayMs);
  const browser = await stage.browser(line);
  const { page } = await browser.open('/version');
  const answers = [user, key];
  // The test may close the page while it asks.
  page.on('dialog', (dialog) => dialog.accept(answers.shift() ?? '').catch(() => {}));
  await page.goto(line.url);
  const shows = (selector, pattern) =>
    until(
      pattern,
      async () => assert.match(await page.innerText(selector), pattern) ?? true,
      60_000,
    );
  const write = async (note) => {
    await page.fill('input', note);
    await page.press('input', 'Enter');
  };
  const call = (...request) =>
    page.evaluate(`import('/lib/browser/index.js')
      .then(({ open }) => open({ dir: 'notes', join() {} }))
      .then((etcd) => etcd.call(...${JSON.stringify(request)}))`);
  await shows('p', /^connected/);
  return { line, browser, page, shows, write, call };
}

async function playPage(stage, objects, variable) {
  stage.expects(...HUB_GONE, /40[34]|ERR_/);
  const { port, dir, run, TOKEN, TEAM_KEY } = await deploy(stage, '', variable);
  const operator = new Operator(`http://127.0.0.1:${port}`, TOKEN);
  operator.objects = objects;
  await operator.formed();
  assert.equal((await (await fetch(`${operator.url}/kvorum/build.json`)).json()).members, false);
  const ann = await visit(stage, port, 'ann', TEAM_KEY);
  const bo = await visit(stage, port, 'bo', TEAM_KEY);
  await ann.write('one');
  await bo.shows('pre', /one/);
  await bo.write('two');
  await ann.shows('pre', /one\ntwo/);

  await ann.page.evaluate('navigator.serviceWorker.ready.then(() => {})');
  ann.line.cut(true);
  await ann.shows('p', /^offline/);
  await ann.page.reload();
  await ann.shows('pre', /one\ntwo/);
  await ann.shows('p', /^offline/);
  await ann.write('offline');
  await ann.shows('pre', /two\noffline/);
  await ann.shows('p', /^offline, 1 unsaved/);

  await operator.order('abort', await operator.leader());
  await operator.formed();
  await until('a read', () => bo.call('auth/status'));
  await bo.write('three');
  ann.line.cut(false);
  await ann.shows('pre', /^one\ntwo\noffline\nthree$/);
  await ann.shows('p', /^connected, 0 unsaved/);
  assert.equal((await operator.hashes([ann, bo])).size, 1);
  assert.equal((await operator.members()).length, objects.length + 2);

  const { page: second } = await ann.browser.open('/');
  await until('the second tab', async () => /^connected/.test(await second.innerText('p')));
  await ann.page.evaluate(`new MutationObserver(() => (window.seen += document.body.innerText))
      .observe(document.querySelector('p'), { childList: true })`);
  await ann.page.bringToFront();
  await ann.write('five');
  await bo.shows('pre', /five/);
  await ann.shows('p', /^connected, 0 unsaved/);
  assert.doesNotMatch(await ann.page.evaluate('seen'), /(connecting|catching-up|offline),/);

  // A lid is closed, and opened in another network.
  ann.line.silence();
  await bo.write('four');
  await ann.page.evaluate("dispatchEvent(new Event('online'))");
  await ann.shows('pre', /four/);

  assert.deepEqual(Object.keys(await operator.act('users')).sort(), ['ann', 'bo']);
  await operator.act('removeUser', 'bo');
  await bo.shows('p', /^removed/);
  assert.deepEqual(Object.keys(await operator.act('users')), ['ann']);

  const [vitePort] = await freePorts(1);
  run(`npx vite --host 127.0.0.1 --port ${vitePort}`);
  await until('Vite', () => fetch(`http://127.0.0.1:${vitePort}`));
  const developer = await visit(stage, vitePort, 'cy', TEAM_KEY, 0);
  await appendFile(join(dir, 'app.js'), "errors.value = 'reloaded';");
  await developer.shows('output', /reloaded/);
  await developer.shows('p', /^connected/);
  await developer.write('six');
  await ann.shows('pre', /six/);
}

scene('the page on peers works as it is printed', (stage) => playPage(stage, ['1']), {
  long: true,
  timeout: 900_000,
});

scene(
  'the page on peers works with three objects',
  async (stage) => {
    const [, variable] = (await pageOf('peers.md')).match(/\| three \| `("MEMBERS": .*?)`/);
    await playPage(stage, ['1', '2', '3'], variable);
  },
  { long: true, timeout: 900_000 },
);

scene(
  'with a domain, links in development lead to the local cluster',
  async (stage) => {
    const page = await pageOf('../worker/cloudflare/README.md');
    const [, settings] = page.match(/### Domains.*?```jsonc\n(.*?)```/s);
    const { port, TEAM_KEY } = await deploy(stage, `${settings},`);
    const link = await until(
      'a link',
      async () => {
        const body = JSON.stringify({ key: TEAM_KEY });
        const response = await fetch(`http://127.0.0.1:${port}/invitation`, {
          method: 'POST',
          body,
        });
        return response.ok && response.text();
      },
      120_000,
    );
    assert.equal(new URL(link).origin, `http://localhost:${port}`);
  },
  { long: true, timeout: 900_000 },
);

scene(
  "README's page joins the cluster of this Worker",
  async (stage) => {
    // The page has no icon.
    stage.expects(/404/);
    const { port, dir, TEAM_KEY } = await deploy(stage);
    const [, code] = (await pageOf('../README.md')).match(/^\*\*A page that.*?```js\n(.*?)```/ms);
    const map = JSON.stringify({ imports: { kvorum: '/lib/browser/index.js' } });
    const html = `<script type="importmap">${map}</script><script type="module">${code}</script>`;
    const url = `http://127.0.0.1:${port}`;
    await writeFile(join(dir, 'dist/readme.html'), html);
    await until('the page', async () => (await fetch(`${url}/readme`)).ok, 60_000);
    const { page } = await (await stage.browser({ url })).open('/version');
    const answers = ['ada', TEAM_KEY];
    page.on('dialog', (dialog) => dialog.accept(answers.shift()));
    await page.goto(`${url}/readme`);
    await until('the value', async () => (await page.innerText('body')) === 'red');
  },
  { long: true, timeout: 900_000 },
);
