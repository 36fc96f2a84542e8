// The example examples/board in two pages, with the package from its tarball.

import assert from 'node:assert/strict';
import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';

import { build } from 'vite';

import { Network } from '../lib/network.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Stores } from '../lib/stores.mjs';

const example = (name) => new URL(`../../examples/board/${name}`, import.meta.url);

// The platform serves the assets before it asks the Worker.
const MAIN = `
  import board from './board.js';
  export { Room as Store } from './board.js';
  export default {
    async fetch(request, env) {
      const asset = await env.ASSETS.fetch(request.url);
      return asset.ok ? asset : board.fetch(request, env);
    },
  };`;

async function startBoard(stage) {
  const files = { 'board.js': await readFile(example('worker.js'), 'utf8') };
  const stores = await Stores.start(stage, { main: MAIN, files, vars: { TEAM_KEY: 'local' } });
  const { dir } = stores.project;
  await cp(example('public'), join(dir, 'public'), { recursive: true });
  for (const name of ['page.js', 'notes.js']) await cp(example(name), join(dir, name));
  await build({
    root: dir,
    configFile: false,
    logLevel: 'error',
    publicDir: false,
    build: {
      outDir: 'public',
      emptyOutDir: false,
      rolldownOptions: { input: join(dir, 'page.js'), output: { entryFileNames: 'bundle.js' } },
    },
  });
  return Network.start(stage, stores.url, () => 150);
}

scene('a stranger gets no token', async (stage) => {
  const { url } = await startBoard(stage);
  const statusWith = async (headers) => (await fetch(`${url}/token?room=one`, { headers })).status;
  for (const headers of [{}, { Authorization: 'Bearer ' }, { Authorization: 'Bearer other' }])
    assert.equal(await statusWith(headers), 403);
  assert.equal(await statusWith({ Authorization: 'Bearer local' }), 200);
});

scene('two pages share the board of their room, and no other', async (stage) => {
  const browser = await stage.browser(await startBoard(stage));
  const [ann, bob, other] = [
    await browser.open('/?room=one#local'),
    await browser.open('/?room=one#local'),
    await browser.open('/?room=two#local'),
  ];
  const texts = ({ page }, selector) => page.locator(selector).allTextContents();
  const shows = (tab, selector, ...expected) =>
    until(
      `${selector} to show ${expected}`,
      async () => `${await texts(tab, selector)}` === `${expected}`,
    );
  const click = async (tab, selector) => (await tab.show()).page.click(selector);
  await shows(ann, '#people', '2 people here');

  await ann.show();
  for (const text of ['<b>one</b>', 'two']) {
    await ann.page.fill('#text', text);
    await ann.page.press('#text', 'Enter');
  }
  await shows(bob, '#todo li p', '<b>one</b>', 'two');
  await click(bob, '#todo li:first-child .on');
  await shows(ann, '#doing li p', '<b>one</b>');
  await shows(ann, '#news', '“<b>one</b>” is in Doing.');
  await bob.page.fill('#text', 'x'.repeat(281));
  await bob.page.$eval('#text', (input) => {
    input.form.requestSubmit();
    input.value = 'typed meanwhile';
  });
  await shows(bob, '#error', 'a text has at most 280 characters');
  assert.equal(await bob.page.inputValue('#text'), `${'x'.repeat(281)} typed meanwhile`);
  await click(ann, '#todo .delete');
  await shows(bob, 'li p', '<b>one</b>');

  // A deletion follows a move that the page does not show yet.
  await bob.page.$eval('li', (card) => {
    for (const button of ['.on', '.delete']) card.querySelector(button).click();
  });
  await shows(ann, 'li p');

  // The refusal outlasts these writes, until it is dismissed.
  await shows(bob, 'li p');
  assert.deepEqual(await texts(bob, '#error'), ['a text has at most 280 characters']);
  await click(bob, '#dismiss');
  await bob.page.locator('#dismiss').waitFor({ state: 'hidden' });

  await shows(other, '#todo .count', '0');
  assert.deepEqual(await texts(other, 'li p'), []);
  for (const tab of [ann, bob, other]) assert.deepEqual(await texts(tab, '#error'), ['']);

  await bob.page.close();
  await shows(ann, '#people', 'Only you. Share this page’s address.');
});

scene('a note is typed and dragged in two browsers, through a break', async (stage) => {
  const network = await startBoard(stage);
  const open = async () => (await stage.browser(network)).open('/?room=one#local');
  const [ann, bob] = [await open(), await open()];
  const { page } = ann;
  const bothShow = (text) =>
    Promise.all(
      [ann, bob].map((tab) =>
        until(text, async () => (await tab.page.inputValue('textarea')) === text),
      ),
    );
  stage.expects(/WebSocket|ERR_/);
  await ann.says('#saved', /^Up to date$/);
  await page.click('#add-note');
  await page.keyboard.type('estimate page', { delay: 30 });
  for (let count = 0; count < 4; count += 1) await page.keyboard.press('ArrowLeft');
  network.cut();
  await page.keyboard.type('the login ', { delay: 60 });
  await bothShow('estimate the login page');

  const place = (tab) => tab.page.locator('article').boundingBox();
  const from = await place(ann);
  await page.mouse.move(from.x + 20, from.y + 10);
  await page.mouse.down();
  await page.mouse.move(from.x + 320, from.y + 60, { steps: 40 });
  await page.mouse.up();
  assert.ok(Math.abs((await place(ann)).x - from.x - 300) < 2);
  await until('the same place', async () => (await place(bob)).x === (await place(ann)).x);

  // The field takes no text that the rule would refuse, and the rule does not rely on that.
  await page.fill('textarea', 'x'.repeat(281));
  await bothShow('x'.repeat(280));
  await ann.says('article small', /^Full/);
  await page.$eval('textarea', (field) => field.removeAttribute('maxlength'));
  await page.fill('textarea', 'y'.repeat(281));
  await ann.says('#error', /^a text has at most 280 characters$/);
  await bothShow('x'.repeat(280));
  await bob.page.click('.remove');
  await page.locator('article').waitFor({ state: 'detached' });
});
