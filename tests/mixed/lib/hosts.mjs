// The four kinds of hosts behind one interface. Each function makes a member that has no data and
// does not run yet: `{ start, kill }`, and `dir` if its log is in ordinary files.
//
// It gets the member's `name`, its `proxy`, the `site`, the `port` for its clients, and either the
// names of the initial `members` or the `link` of an invitation.

import { NodeMember } from '../../lib/node.mjs';
import { Server } from '../../lib/server.mjs';
import { until } from '../../lib/until.mjs';
import { Workerd } from '../../lib/workerd.mjs';
import { lastingPorts } from './ports.mjs';
import { SECOND_LINK } from './proxy.mjs';

export const HOSTS = { tab, object, node, server };
export const KINDS = Object.keys(HOSTS);

/** The bound on the load of the page in a browser that has just started. */
const LOAD_MS = 90_000;
/** Chromium would give a hidden tab no CPU time on a busy machine. */
const KEEP_PRIORITY = '--disable-renderer-backgrounding';

function tab(stage, { name, proxy, members, link }) {
  const page = `/?member=${name}${link ? new URL(link).hash : `&members=${members}`}`;
  let browser;
  return {
    async start() {
      browser = await (browser?.start() ?? stage.browser(proxy, [KEEP_PRIORITY]));
      // Playwright would get a copy of each frame of the page's sockets, and fall behind under load.
      await browser.playwright.close();
      const devTools = async (path) =>
        (await fetch(`${browser.at}/json/${path}`, { method: 'PUT' })).json();
      await devTools(`new?${encodeURIComponent(new URL(page, browser.url))}`);
      const hasWorker = async () => (await devTools('list')).some(({ type }) => type === 'worker');
      await until(`the Worker of ${name}`, hasWorker, LOAD_MS);
      // A hidden page draws nothing.
      await devTools('new?about:blank');
    },
    kill: () => browser.kill(),
  };
}

function object(stage, { name, proxy, members, link }) {
  const relay = `${proxy.url.replace('http', 'ws')}/relay`;
  const env = link ? { KVORUM_JOIN: link } : { KVORUM_RELAY: relay, KVORUM_MEMBERS: `${members}` };
  const create = () => Workerd.start({ ...env, KVORUM_OBJECTS: name }, { 'host.js': SECOND_LINK });
  let workerd;
  return {
    async start() {
      if (workerd) workerd.run();
      else workerd = stage.ends(await create());
      // An object starts with its first request.
      await until(`${name} to start`, async () => (await fetch(`${workerd.url}/version`)).text());
    },
    kill: () => workerd.kill(),
  };
}

function node(stage, { name, proxy, site, members, link }) {
  const member = new NodeMember(stage.dir, name, [proxy], { site, members, join: link });
  stage.members.push(member);
  return member;
}

/** A server needs no invitation: it joins after `member add`, as one of etcd does. */
async function server(stage, { name, proxy, port, members }) {
  const member = new Server(stage.dir, name, port, ...(await lastingPorts(1)));
  member.cluster = `${(members ?? [name]).map((each) => `${each}=relay`)}`;
  member.relays = [proxy.url];
  member.shortTimeouts = true;
  member.flags = ['--initial-cluster-state', members ? 'new' : 'existing'];
  stage.members.push(member);
  return member;
}
