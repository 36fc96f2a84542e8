// `cargo xtask up`, with a cargo that waits before the builds that follow the page's.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { press } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';
import { need } from '../lib/env.mjs';
import { Etcdctl } from '../lib/etcdctl.mjs';
import { freePorts } from '../lib/ports.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { withoutNode } from '../lib/without-node.mjs';

const NOTICE = '[data-notice=building]';
const CARGO = `#!/bin/sh
wait_for() { while [ -e "$0" ] && [ ! -e "$0.$1" ]; do sleep 0.2; done; }
case "$*" in
  *kvorum_terminal*) wait_for modules ;;
  *--example=features*) wait_for program ;;
esac
exec cargo "$@"
`;

async function up(stage) {
  const [port] = await freePorts(1);
  const cargo = join(stage.dir, 'cargo');
  writeFileSync(cargo, CARGO, { mode: 0o755 });
  const { env, hasCalledNode } = withoutNode(stage.dir);
  const child = spawn(need('KVORUM_TOOLS'), ['up', '--no-open', `--port=${port}`], {
    env: { ...env, CARGO: cargo },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const end = () => {
    child.kill('SIGKILL');
    rmSync(new URL(`../../.kvorum/up-${port}`, import.meta.url), { recursive: true, force: true });
  };
  return stage.ends({
    end,
    hasCalledNode,
    url: `http://127.0.0.1:${port}`,
    build: (part) => writeFileSync(`${cargo}.${part}`, ''),
    nextLine: () =>
      new Promise((resolve, reject) => {
        child.stdout.once('data', (line) => resolve(String(line)));
        child.once('exit', () => reject(new Error('`up` has ended')));
      }),
  });
}

scene(
  'the page works before the rest is built, and keeps its cluster when the hub arrives',
  async (stage) => {
    stage.expects(/status of 503/, /net::ERR_/, ...HUB_GONE);
    const server = await up(stage);
    assert.match(await server.nextLine(), /^The web UI is at /);
    const url = server.url.replace('127.0.0.1', 'localhost');
    const tab = await (await stage.browser({ url })).open('/');
    assert.equal(new URL(tab.page.url()).origin, server.url);
    await tab.leader();
    await tab.put('color', 'red');
    await tab.rowOf('color').waitFor();
    await tab.section('Cluster');
    await tab.page.locator('[data-node][data-role=leader]').click();
    await press(tab, 'Crash');
    await tab.leader({ running: 2 });
    await tab.says(NOTICE, /still being built\. The terminal/);
    assert.match(await (await fetch(`${server.url}/?lab`)).text(), /still being built/);

    const refused = tab.page.waitForResponse((response) => response.status() === 503);
    await tab.section('Health');
    await refused;
    server.build('modules');
    await tab.page.locator(NOTICE, { hasText: 'until the hub' }).waitFor({ timeout: 0 });
    await tab.says('[data-field=majority]', /^2 of 3 voters answer/);
    assert.equal(await (await openTerminal(tab))('etcdctl get color'), 'color\nred\n');

    server.build('program');
    assert.equal(await server.nextLine(), `kvorum ready: ${server.url}/\n`);
    assert.equal(server.hasCalledNode(), false);
    const etcdctl = new Etcdctl(server.url);
    // Unlike a read, a write is not sent again.
    await etcdctl.run('put', 'size', 'large');
    assert.equal(await etcdctl.run('get', 'color'), 'color\nred\n');
    // After a slow start of the hub, the page says that it is down until its next attempt.
    await until('the end of all notices', async () => {
      assert.deepEqual(await tab.page.locator('[data-notice]').allInnerTexts(), []);
      return true;
    });
  },
  { chromium: 'its site is not adapted for the driver of Firefox' },
);
