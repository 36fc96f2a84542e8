// When a page from a public site connects to a hub on localhost, Chrome asks for permission.

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createServer } from 'node:tls';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';

const NOTICE = '[data-notice=asks-for-hub]';

/** Serves the site over https with a self-signed certificate, and returns the port. */
async function serveHttps(stage) {
  const files = stage.ends(await FileServer.start(need('KVORUM_SITE')));
  const file = join(stage.dir, 'site.pem');
  const options =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site.test';
  execFileSync('openssl', [...options.split(' '), '-keyout', file, '-out', file], {
    stdio: 'ignore',
  });
  const pem = readFileSync(file);
  const server = createServer({ key: pem, cert: pem }, (socket) => {
    const upstream = connect(new URL(files.url).port, '127.0.0.1');
    socket
      .on('error', () => upstream.destroy())
      .pipe(upstream)
      .on('error', () => socket.destroy())
      .pipe(socket);
  }).listen(0, '127.0.0.1');
  stage.ends({ end: () => server.close() });
  await once(server, 'listening');
  return server.address().port;
}

scene(
  'a page on https explains why the browser asks for access to this device',
  async (stage) => {
    stage.expects(...HUB_GONE, /loopback|ERR_FAILED|LOCAL_NETWORK/);
    const port = await serveHttps(stage);
    const url = `https://site.test:${port}`;
    const hub = await stage.hub({ flags: ['--cors', url] });
    const browser = await stage.browser({ url }, [
      '--ignore-certificate-errors',
      '--host-resolver-rules=MAP site.test 127.0.0.1',
      `--ip-address-space-overrides=127.0.0.1:${port}=public`,
    ]);
    const tab = await browser.open(`/?hub=${hub.url}`);
    await tab.says(NOTICE, /may ask whether this site may reach apps on this device/);

    await browser.context.grantPermissions(['local-network-access'], { origin: url });
    await tab.says(NOTICE, /^$/);
    await tab.leader();
    await hub.etcdctl.run('put', 'a', '1');
    await tab.row('a', '1');
  },
  { chromium: 'only Chromium asks for this permission' },
);
