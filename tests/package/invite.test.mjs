// Invitations: a link makes a member of a server, of Node and of the package.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import { Client } from '../../worker/package/client/client.js';
import { Gateway } from '../../worker/package/client/gateway.js';
import { need } from '../lib/env.mjs';
import { Etcdctl, ctl } from '../lib/etcdctl.mjs';
import { Project } from '../lib/package.mjs';
import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { watchProcess } from '../lib/timeouts.mjs';
import { until } from '../lib/until.mjs';

// A cluster takes nobody in before its members have been connected for five seconds.
const HEALTHY_MS = 20_000;

scene('servers and members in Node join by the links of etcdctl and of the package', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  const link = (await ctl(hub, 'member', 'invite')).trim();
  assert.match(await ctl(hub, 'member', 'list'), /invited, 1 may come/);

  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const server = spawn(need('KVORUM_BIN'), ['server', '--name', 'srv', '--join', link,
    '--data-dir', join(stage.dir, 'srv'), '--listen-client-urls', url,
    '--advertise-client-urls', url]);
  stage.ends({ end: () => { server.kill('SIGKILL'); return once(server, 'exit'); } });
  watchProcess('the server', server);
  await tab.member('srv', { role: 'follower' }, HEALTHY_MS);
  const etcd = new Client(new Gateway(hub.url));
  const [member] = stage.nodes(hub, ['node'], { join: await etcd.invite() });
  await member.serves();
  await tab.member('node', { role: 'follower' }, HEALTHY_MS);

  const [voter] = stage.nodes(hub, ['voter'], { join: await etcd.invite({ votes: true }) });
  await voter.serves();
  await tab.member('voter', { role: 'follower' }, HEALTHY_MS);

  // The package's own member, from its tarball.
  const project = await Project.create(stage.dir);
  const said = await project.run(`
    import { open } from 'kvorum';
    const options = { join: ${JSON.stringify(await etcd.invite())}, name: 'npm', dir: './mine' };
    for (const value of ['npm', 'again']) {
      const etcd = await open(options);
      await etcd.put('by', value);
      await etcd.close();
    }
    await open({ dir: './mine' }).catch(({ message }) => console.log(message));
  `);
  assert.match(said, /open it with its link again/);
  await tab.row('by', 'again');

  await new Etcdctl(`127.0.0.1:${port}`).run('put', 'from', 'a server');
  await tab.row('from', 'a server');
  assert.doesNotMatch(await ctl(hub, 'member', 'list'), /invited/);

  // Three tabs and the server are an even number of voters, so one guest's vote counts. The list of
  // members does not say which guests vote, but their cards do.
  const lacksVote = async (name) => (await tab.card(name)).actions.includes('Give a vote');
  await until('only one guest to have a vote', async () => (
    (await lacksVote('node')) && !(await lacksVote('voter'))), HEALTHY_MS);
});
