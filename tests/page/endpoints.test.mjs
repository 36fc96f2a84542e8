// A page acts only on the cluster that its user means, and reports only what it has been told.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { logIn } from './lib/login.mjs';
import { scene } from '../lib/scene.mjs';
import { openTerminal } from './lib/terminal.mjs';
import { until } from '../lib/until.mjs';

const REFUSED = /is not an address of this page's cluster[^]*exit code/;

const count = (text, pattern) => text.split('\n').filter((line) => pattern.test(line)).length;

/** Waits until the diagram has these labels for the parts whose labels begin with `prefix`. */
const drawn = ({ page }, prefix, pattern) =>
  until(`${prefix} to be drawn as ${pattern}`, async () => {
    const label = await page
      .locator(`[aria-label^="${prefix}"]`)
      .first()
      .getAttribute('aria-label');
    return pattern.test(label);
  });

scene('the page of a server refuses other clusters, and guesses no state', async (stage) => {
  const [a, b, c] = await stage.servers(['a', 'b', 'c'], { shortTimeouts: true });
  const tab = await (await stage.browser(b)).open();
  await tab.member('b', { links: /a up,c up|c up,a up/, role: /leader|follower/ });
  for (const name of ['a', 'c']) await drawn(tab, `Member ${name} `, / (leader|reachable)\b/);
  await drawn(tab, 'Link between a and b', /, up$/);
  await drawn(tab, 'Link between a and c', /, unknown$/);
  await tab.says('[data-log=a]', /unknown/);

  const run = await openTerminal(tab);
  assert.equal(await run('put key kept'), 'OK\n');
  for (const lines of [
    ['del key --endpoints=staging.test:2379'],
    ['del key --endpoints=127.0.0.1:2379'],
    [`del key --endpoints=${b.url},staging.test:2379`],
    ['ETCDCTL_ENDPOINTS=https://staging.test:2379 etcdctl del key'],
    ['etcdctl --endpoints staging.test:2379 \\', 'del key'],
    ['export ETCDCTL_ENDPOINTS=staging.test:2379', 'del key', 'unset ETCDCTL_ENDPOINTS'],
    ['endpoint health --endpoints=staging.test:2379'],
    ['diff --to staging.test:2379'],
  ])
    assert.match(await run(...lines), REFUSED, lines[0]);
  for (const { url } of [a, b])
    assert.equal(await run(`get key --endpoints=${url}`), 'key\nkept\n');

  await a.kill();
  await drawn(tab, 'Member a ', / unreachable\b/);
  await drawn(tab, 'Link between a and b', /, down$/);
  await until('a leader among two', () => c.etcdctl.run('put', 'key', 'of two'));
  const health = await run('endpoint health --cluster');
  assert.equal(count(health, /is healthy/), 2, health);
  assert.match(health, new RegExp(`${a.url} is unhealthy: .*the member is unreachable`));
  const status = await run('endpoint status --cluster');
  const ids = [...status.matchAll(/^http\S+, ([0-9a-f]+), /gm)].map(([, id]) => id);
  assert.equal(new Set(ids).size, 2, status);

  // A server that has started after the death of another does not know that one's client URL.
  await c.kill();
  await c.start();
  await until('c to serve', () => c.etcdctl.run('put', 'key', 'again'));
  await assert.rejects(ctl(c, 'endpoint', 'health', '--cluster'), /member:\/\/a is unknown/);

  // With users, the members' URLs are checked after the login.
  await run('user add root:pw', 'user grant-role root root', 'auth enable');
  assert.equal(await run(`get key --user root:pw --endpoints=${c.url}`), 'key\nagain\n');
  assert.match(await run('del key --user root:pw --endpoints=staging.test:2379'), REFUSED);

  // Without --user, the terminal has the page's login.
  assert.match(await run('user list'), /user name is empty/);
  await logIn(tab, 'root', 'pw');
  assert.equal(await run('user list'), 'root\n');
});

scene('the terminal asks each member of its tab', async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open();
  await tab.leader();
  const run = await openTerminal(tab);
  const exam = '--cacert=PKI/ca.crt --cert=PKI/server.crt --key=PKI/server.key'.replaceAll(
    'PKI',
    '/etc/kubernetes/pki/etcd',
  );
  for (const own of [hub.url, `https://127.0.0.1:2379 ${exam}`, 'localhost:2379']) {
    assert.equal(await run(`put key value --endpoints=${own}`), 'OK\n');
  }
  assert.match(await run('del key --endpoints=10.0.0.1:2379'), REFUSED);

  const answers = JSON.parse(await run('endpoint status --cluster -w json'));
  assert.equal(new Set(answers.map(({ Status }) => Status.header.member_id)).size, 3);
  assert.equal(count(await run('endpoint health --cluster'), /is healthy/), 3);
  await tab.press('2', 'Stop');
  await tab.member('2', { role: 'stopped' });
  await tab.leader({ running: 2 });
  const health = await run('endpoint health --cluster');
  assert.equal(count(health, /is healthy/), 2, health);
  assert.match(health, /member:\/\/2 is unhealthy: .*member 2 does not run/);
});
