// A public hub: whoever likes has a cluster there, and the hub cannot read it.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import { BadProxy } from '../lib/bad_proxy.mjs';
import { certify } from '../lib/certificate.mjs';
import { need } from '../lib/env.mjs';
import { Etcdctl } from '../lib/etcdctl.mjs';
import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { watchProcess } from '../lib/timeouts.mjs';
import { until } from '../lib/until.mjs';

const HEALTHY_MS = 20_000;
const SECRET = 'nobody else reads this';

scene('members of a private cluster share it through a hub that reads, changes and repeats', async (stage) => {
  const [port, own, other, hubs] = await freePorts(4);
  const url = `https://127.0.0.1:${port}`;
  const hub = await stage.hub({ port: hubs, flags: ['--public', '--advertise-client-urls', url] });
  const certificate = await certify(stage, own);
  const proxy = stage.ends(new BadProxy(hub.port, certificate));
  proxy.server.listen(port, '127.0.0.1');

  const browser = () => stage.browser({ url }, ['--ignore-certificate-errors']);
  const home = await (await browser()).open('/');
  await home.leader();
  const { search } = new URL(home.page.url());
  assert.match(search, /^\?cluster=c-[0-9a-f]{16}$/, 'a name that nobody guesses');
  await home.put('secret', SECRET);
  await home.row('secret', SECRET);

  // By one link another browser joins, and a server.
  await home.section('Cluster');
  await home.page.getByRole('button', { name: 'Invite', exact: true }).click();
  await home.page.getByLabel('How many').selectOption('5');
  await home.page.getByRole('button', { name: 'Make a link' }).click();
  const link = await until('a link', () => home.page.evaluate(() =>
    document.querySelector('[data-field=invitation]')?.value));
  assert.match(new URL(link).hash, /^#join=[0-9a-f]{64}$/, 'no server is told the keys');
  const guest = await (await browser()).open(link.slice(url.length));
  await guest.page.getByRole('button', { name: 'Join', exact: true }).click();
  await guest.row('secret', SECRET, HEALTHY_MS);
  await guest.put('answer', SECRET.toUpperCase());
  await home.row('answer', SECRET.toUpperCase());
  const at = `http://127.0.0.1:${other}`;
  // It does not trust this certificate, and reaches the hub without the proxy.
  run(stage, ['--name', 'srv', '--join', link.replace(url, hub.url), '--data-dir', join(stage.dir, 'srv'),
    '--listen-client-urls', at, '--advertise-client-urls', at]);
  const etcdctl = new Etcdctl(`127.0.0.1:${other}`);
  await until('the server to have it', async () =>
    (await etcdctl.run('get', 'secret')).includes(SECRET), HEALTHY_MS);

  // Whoever only knows the name gets nothing, and the hub answers no calls.
  const stranger = await (await browser()).open(`/${search}`);
  await stranger.member('srv', { role: /follower|leader/ });
  assert.deepEqual(await stranger.rows(), {});
  const range = await fetch(`${hub.url}/v3/kv/range`, { method: 'POST', body: '{}' });
  assert.equal(range.status, 501);

  assert(proxy.changed > 0 && proxy.repeated > 0, 'it was as bad as it could be');
  assert(proxy.hasRead('srv'), 'it reads who is there');
  assert(!proxy.hasRead(SECRET) && !proxy.hasRead(SECRET.toUpperCase()));
  // The page itself says why.
  stage.expects(/501|WebSocket/);
});

function run(stage, flags) {
  const server = spawn(need('KVORUM_BIN'), ['server', ...flags], { stdio: 'ignore' });
  watchProcess('the server', server);
  const ended = once(server, 'exit');
  stage.ends({ end: () => { server.kill('SIGKILL'); return ended; } });
  return server;
}
