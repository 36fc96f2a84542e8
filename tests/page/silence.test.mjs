// Sockets that die without any event, as they do in Safari and when a phone changes its network.

import { startLink } from '../lib/link.mjs';
import { freePorts } from '../lib/ports.mjs';
import { HUB_GONE, IN_FIREFOX, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

/** Firefox would try each dead connection of the page's load for a new socket, one attempt each. */
function silenceSockets(link) {
  if (IN_FIREFOX) link.closeIdle();
  link.silence();
}

scene('a page and its members detect blackholed sockets, and reconnect', async (stage) => {
  stage.expects(...HUB_GONE);
  const [port] = await freePorts(1);
  const link = await startLink(stage, `http://127.0.0.1:${port}`);
  const hub = await stage.hub({ port, flags: ['--advertise-client-urls', link.url] });
  const open = async () => (await stage.browser(link)).open('/');
  await (await open()).leader();
  // The second browser runs no members, so it can see the put only after its socket reconnects.
  const viewer = await open();
  await viewer.leader();
  silenceSockets(link);
  await until(
    'a put through the hub',
    async () => (await hub.etcdctl.try(['put', 'a', '1'])).code === 0,
  );
  await viewer.row('a', '1');
});

scene('a page checks its socket when it comes online', async (stage) => {
  stage.expects(...HUB_GONE, /404/);
  const [server] = await stage.servers(['a']);
  const link = await startLink(stage, server.url);
  const tab = await (await stage.browser(link)).open('/version');
  // Without its regular checks, the page can notice the silence only by the event.
  await tab.page.addInitScript('globalThis.setInterval = () => 0');
  await tab.page.goto(link.url);
  await server.etcdctl.run('put', 'a', '1');
  await tab.row('a', '1');
  silenceSockets(link);
  await server.etcdctl.run('put', 'a', '2');
  await tab.page.evaluate("dispatchEvent(new Event('online'))");
  await tab.row('a', '2');
});
