// An operator on the page of one of several servers: what each member says, and what can be done.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { operate } from './lib/health.mjs';
import { logIn } from './lib/login.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const MAJORITY = '[data-field=majority]';

const press = ({ page }, name) => page.getByRole('button', { name, exact: true }).click();
const row = (name) => `[data-health="${name}"]`;

scene('each server answers for itself, and one that is down is unknown', async (stage) => {
  const servers = await stage.servers(['a', 'b', 'c'], { shortTimeouts: true });
  const tab = await (await stage.browser(servers[0])).open();
  await tab.says(MAJORITY, /^3 of 3 voters answer, and a write needs 2\. Any 1 of them may fail/);
  for (const { name } of servers) await tab.says(row(name), /0 entries.* of 2\.1 GB.*none/);
  await until('requests in the plot', async () => {
    await ctl(servers[2], 'put', 'key', 'value');
    const figures = await tab.page.locator('.plot strong').allTextContents();
    return figures.every((figure) => Number(figure) > 0);
  });

  // The page's own server need not lead, nor be the one that is meant.
  for (let moves = 0; moves < 2; moves += 1) {
    const next = await tab.page
      .locator('[data-health][data-role=follower]')
      .last()
      .getAttribute('data-health');
    await operate(tab, `Make leader ${next}`, /the majority stays as it is/);
    await tab.says(`${row(next)} .role`, /^leader$/);
  }
  await operate(tab, 'Defragment b', /keeps serving/);
  await tab.says('.said', /^b is defragmented/);

  for (const { name, url } of servers.slice(0, 2)) {
    const status = await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' });
    const memberID = (await status.json()).header.member_id;
    const body = JSON.stringify({ action: 'ACTIVATE', alarm: 'NOSPACE', memberID });
    await fetch(`${url}/v3/maintenance/alarm`, { method: 'POST', body });
    await tab.says(`${row(name)} [data-alarms]`, /NOSPACE/);
  }
  await operate(tab, 'Disarm a', /those of other members still hold/);
  await tab.says(`${row('a')} [data-alarms]`, /none/);
  await operate(tab, 'Disarm b', /Writes are accepted again/);
  await tab.says(`${row('b')} [data-alarms]`, /none/);

  // An open question follows the cluster.
  await press(tab, 'Remove b');
  await tab.says('.question', /Then 2 of 2 voters answer/);
  await servers[2].kill();
  await tab.says('.question', /would be no majority/);
  await press(tab, 'Cancel');
  await tab.says(MAJORITY, /^2 of 3 voters answer.* If one of them fails, nothing can be written/);
  await tab.says(
    row('c'),
    /^c\w+http:\S+unknownThe member is unreachable\.Last answer \d+ s ago\.(unknown){4}noneRemove c$/,
  );
  assert.equal(await tab.page.getByRole('button', { name: /^Add$/ }).count(), 0);
  await operate(tab, 'Remove b', /would be no majority, so the leader refuses it/);
  await tab.says('.action .error', /unhealthy cluster/);
  await operate(tab, 'Remove c', /Then 2 of 2 voters answer/);
  await tab.says(MAJORITY, /^2 of 2 voters/);

  await tab.page.getByLabel('New server').fill('c');
  await tab.page.getByLabel('Peer URL').fill(servers[2].peer);
  await press(tab, 'Add');
  await press(tab, 'Add c');
  await tab.says('.said', /^c is added[^]*kvorum server --name c .* existing/);
  await tab.says('[data-health]', /has not started yet/);
  Object.assign(servers[2], {
    dir: `${servers[2].dir}-new`,
    flags: ['--initial-cluster-state', 'existing'],
  });
  await servers[2].start();
  await tab.says(row('c'), /learner0 entries/);
  await operate(tab, 'Promote c', /Then 3 of 3 voters answer/);
  await tab.says(MAJORITY, /^3 of 3 voters/);

  // A question predicts nothing for a cluster that has lost its leader meanwhile.
  await press(tab, 'Remove b');
  await tab.says('.question', /Then 2 of 2 voters answer/);
  for (const server of servers.slice(1)) await server.kill();
  await tab.says('.question', /not possible now/);
  assert.ok(await tab.page.locator('.question .danger').isDisabled());

  // Without a majority, nothing is offered that needs one.
  await tab.says(MAJORITY, /^1 of 3 voters answer.* Nothing can be written/);
  await tab.says('.operations button', /^Defragment a$/);
  stage.expects(...HUB_GONE);
  await servers[0].kill();
  await tab.says(MAJORITY, /no answer from its own member/);
  await tab.says('[data-health] .role', /^unknown\nunknown\nunknown$/);
});

scene('users, roles and permissions are managed on the page', async (stage) => {
  const [server] = await stage.servers(['a']);
  await until('a put', () => ctl(server, 'put', 'team/key', 'value'));
  const tab = await (await stage.browser(server)).open('/#/access');
  const fill = (label, text) => tab.page.getByLabel(label, { exact: true }).fill(text);
  await press(tab, 'Turn logins on');
  await tab.says('.access [role=alert]', /Add the user root first/);
  for (const name of ['root', '<i>ann']) {
    await fill('Name of the user', name);
    await fill('Its password', 'secret');
    await fill('Its password again', 'secret');
    await press(tab, 'Add the user');
    await tab.says('[data-user] strong', new RegExp(name));
  }
  await fill('Name of the role', 'team');
  await fill('Prefix or key', 'team/');
  await press(tab, 'Permit');
  await tab.says('[data-access-role=team]', /read the prefix team\//);
  await fill('Give the user', '<i>ann');
  await fill('the role', 'team');
  await press(tab, 'Grant');
  await tab.says('[data-user="<i>ann"] li', /^team/);
  await press(tab, 'Turn logins on');
  await press(tab, 'Require logins');
  await tab.says('[data-field=logins]', /Log in to see this/);
  await assert.rejects(
    ctl(server, 'put', 'team/key', 'x', '--user=<i>ann:secret'),
    /permission denied/,
  );

  // A user sees its own roles, which lead to its keys, and is offered nothing of root's.
  await logIn(tab, '<i>ann', 'secret');
  await tab.says('[data-field=logins]', /your own roles/);
  assert.equal(await tab.page.locator('.access').getByRole('button').count(), 0);
  await tab.caption(/^Keys with the prefix “team\/”/);
  await tab.page.getByRole('link', { name: 'the prefix team/' }).click();
  await tab.row('team/key', 'value');
  await tab.section('Health');
  await tab.says(`${row('a')} .role`, /leader/);
  assert.equal(await tab.page.locator('.operations button').count(), 0);
  await tab.section('Space');
  await fill('Prefix to measure', 'team/');
  await press(tab, 'Measure');
  await tab.says('[data-field=usage]', /13 B in 1 key\. Old versions are unknown/);

  await press(tab, 'Log out');
  await tab.section('Access');
  await logIn(tab, 'root', 'secret');
  await press(tab, 'Revoke the prefix team/ from team');
  await press(tab, 'Revoke the permission');
  await tab.says('[data-access-role=team] li', /^$/);
  await press(tab, 'Delete the user <i>ann');
  await press(tab, 'Delete the user');
  await tab.says('[data-user] strong', /^root$/);
  assert.equal(await ctl(server, 'user', 'list', '--user=root:secret'), 'root\n');
});
