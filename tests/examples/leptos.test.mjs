// Runs the README of the example in Leptos, with Trunk, wasm-pack and a server.

import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { need } from '../lib/env.mjs';
import { freePorts } from '../lib/ports.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Example, SCENE } from './example.mjs';
import { checkLooks } from './looks.mjs';

const LONG_TEXT = `Read https://example.com/${'a-long-address'.repeat(4)}`;

async function copy(stage) {
  const example = await Example.copy(stage, 'leptos');
  const target = need('KVORUM_EXAMPLES_TARGET');
  const programs = [need('KVORUM_BIN'), need('CHROMEDRIVER')];
  example.addToPath(join(target, 'bin'), ...programs.map(dirname));
  const [client, peer] = [example.url(2379), `http://127.0.0.1:${(await freePorts(1))[0]}`];
  Object.assign(example.env, {
    CARGO_TARGET_DIR: target,
    WASM_BINDGEN_TEST_WEBDRIVER_JSON: fileURLToPath(new URL('../webdriver.json', import.meta.url)),
    // These variables move the default ports of the server and of `kvorum ctl`.
    ETCD_LISTEN_CLIENT_URLS: client,
    ETCD_ADVERTISE_CLIENT_URLS: client,
    ETCD_LISTEN_PEER_URLS: peer,
    ETCD_INITIAL_ADVERTISE_PEER_URLS: peer,
    ETCDCTL_ENDPOINTS: client,
  });
  return example;
}

const shows = ({ page }, selector, ...expected) =>
  until(`${selector} to show ${expected}`, async () => {
    assert.deepEqual(await page.locator(selector).allTextContents(), expected);
    return true;
  });

async function add(tab, text) {
  const { page } = await tab.show();
  await page.fill('form input', text);
  await page.keyboard.press('Enter');
}

async function useStore(stage, example) {
  const browser = await stage.browser({ url: example.url(8080) });
  const [first, second] = [await browser.open(), await browser.open()];
  for (const tab of [first, second]) await tab.says('[role=status]', /^Stored in this browser$/);
  const texts = ['Buy milk', '<b>[x] is text</b>', LONG_TEXT];
  for (const [index, text] of texts.entries()) {
    await add(first, text);
    await shows(second, 'li span', ...texts.slice(0, index + 1));
  }
  await shows(first, 'li span', ...texts);

  // The keyboard reaches the first box, and the focus stays there when the item changes.
  const { keyboard } = first.page;
  for (const key of ['Tab', 'Tab', 'Space']) await keyboard.press(key);
  for (const tab of [first, second]) await shows(tab, 'li :checked + span', 'Buy milk');
  await shows(first, 'li :focus + span', 'Buy milk');
  await checkLooks(first.page, 'leptos');
  for (const key of ['Tab', 'Tab', 'Tab', 'Enter']) await keyboard.press(key);
  await shows(second, 'li span', 'Buy milk', LONG_TEXT);
  assert.equal(await first.page.locator('form input:focus').count(), 1);

  await browser.kill();
  const reopened = await (await browser.start()).open();
  await shows(reopened, 'li span', 'Buy milk', LONG_TEXT);
  await shows(reopened, '#count', '1 to do');
  await browser.kill();
}

async function useServer(stage, example, startServer, put) {
  const browser = await stage.browser({ url: example.url(8080) });
  const tab = await browser.open();
  await tab.says('[role=status]', /^Reconnecting: /);
  const server = await example.serve(startServer, `${example.url(2379)}/health`);
  await tab.says('[role=status]', /^Stored in http:/);
  // The server writes to the project's directory, which must not make Trunk reload the page.
  await tab.page.evaluate('window.isFirstLoad = true');
  await add(tab, 'Buy bread');
  await example.run(put);
  await shows(tab, 'li span', 'Buy bread', 'water the plants');

  await server.kill();
  await tab.says('[role=status]', /^Reconnecting: /);
  await add(tab, 'Call Ann');
  await tab.says('.failure p', /^“Call Ann” (was not|may not have been) saved: /);
  await checkLooks(tab.page, 'leptos-outage');
  await example.serve(startServer, `${example.url(2379)}/health`);
  await tab.says('[role=status]', /^Stored in http:/);
  await tab.page.getByRole('button', { name: 'Try again' }).press('Enter');
  await shows(tab, 'li span', 'Buy bread', 'Call Ann', 'water the plants');
  await shows(tab, '.failure p');
  assert.equal(await tab.page.evaluate('window.isFirstLoad'), true);
  await browser.kill();
}

scene(
  'the to-do list runs by its README',
  async (stage) => {
    stage.expects(...HUB_GONE);
    const example = await copy(stage);
    const [start, startServer, startWithServer, put, test] = await example.blocks(5);
    const trunk = await example.serve(start, example.url(8080));
    await useStore(stage, example);
    await trunk.kill();

    const trunkWithServer = await example.serve(startWithServer, example.url(8080));
    await useServer(stage, example, startServer, put);
    await trunkWithServer.kill();

    const printed = await example.run(test);
    assert.match(printed, /the_list_survives_a_crash_of_the_leader \.\.\. ok/);
    assert.match(printed, /test result: ok\. 3 passed/);
  },
  SCENE,
);
