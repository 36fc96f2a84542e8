// Members of every kind in one cluster: tabs, objects, Node, Deno and servers.

import assert from 'node:assert/strict';

import { Promises } from '../lib/promises.mjs';
import { Puts } from '../lib/puts.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Workerd } from '../lib/workerd.mjs';

const BEHIND = ['1', '2', '3'];
const ALL = [...BEHIND, 'a', 'b'];
/** The page that runs member 1. */
const PAGE = `/?member=1&members=${ALL.join(',')}`;
/** The running voters in the page's drawing. */
const VOTERS = '[data-node]:is([data-role=leader], [data-role=follower])';
const ENOUGH_PUTS = 50;
/** An election takes some of it, and a busy machine the rest. */
const GOES_ON_MS = 30_000;

scene('a tab, Node, an object and two servers lose nothing, whoever is killed', async (stage) => {
  const hub = await stage.hub();
  const behind = { names: BEHIND, relays: [hub] };
  const [a, b] = await stage.servers(['a', 'b'], { behind, shortTimeouts: true });
  const tab = await tabOf(stage, hub);
  const [node] = stage.nodes(hub, ['2'], { members: ALL });
  const others = [tab, node, await object(stage, hub)];
  await tab.seesAllVote();
  const promised = new Promises();
  for (const victim of [...others, a, b]) {
    await killUnderLoad(stage, victim, victim === a ? b : a, promised);
  }
  for (const server of [a, b]) assert.deepEqual(await promised.broken(server.etcdctl), []);
  await tab.seesAllAlike();
  const hashes = await hashOfEach(hub, [...others, a, b]);
  assert.equal(new Set(hashes.values()).size, 1, `${[...hashes]}`);
});

scene('two servers are relay enough, and either may be killed', async (stage) => {
  stage.expects(...HUB_GONE);
  const behind = { names: BEHIND };
  const [a, b] = await stage.servers(['a', 'b'], { behind, shortTimeouts: true });
  const tab = await tabOf(stage, a);
  stage.nodes([a, b], ['2'], { members: ALL });
  stage.nodes([a, b], ['3'], { members: ALL, deno: true });
  await tab.seesAllVote();
  const promised = new Promises();
  // Whom the tab came from is its only relay: with that one two are gone of five.
  await killUnderLoad(stage, a, b, promised);
  await killUnderLoad(stage, b, a, promised);
  for (const server of [a, b]) assert.deepEqual(await promised.broken(server.etcdctl), []);
});

/** Member 3 as a Durable Object. It starts when it is asked for something. */
async function object(stage, hub) {
  const workerd = stage.ends(await Workerd.start({
    KVORUM_RELAY: `${hub.url.replace('http', 'ws')}/relay`,
    KVORUM_OBJECTS: '3',
    KVORUM_MEMBERS: ALL.join(','),
  }));
  const start = () => workerd.serves('3');
  await start();
  return {
    name: '3',
    kill: () => workerd.kill(),
    start: async () => {
      workerd.run();
      await start();
    },
  };
}

/** Member 1 in a tab with the page of a hub or a server. */
async function tabOf(stage, home) {
  const browser = await stage.browser(home);
  let page = await browser.open(PAGE);
  return {
    name: '1',
    kill: () => browser.kill(),
    start: async () => {
      await browser.start();
      page = await browser.open(PAGE);
    },
    /** Three members already accept puts, but the later ones get their votes from the leader. */
    seesAllVote: () => until('all members to vote', async () => {
      const voters = await page.page.locator(VOTERS).count();
      if (voters === ALL.length) return true;
      throw new Error(`${voters} voters`);
    }, 2 * GOES_ON_MS),
    /** Its page shows all members of the cluster: waits until they are at one revision. */
    seesAllAlike: () => until('all members to have all', async () => {
      const cards = Object.values(await page.cards());
      const revisions = cards.map(({ name, revision, note }) => `${name}: ${revision} ${note}`);
      if (new Set(cards.map(({ revision }) => revision)).size === 1) return true;
      throw new Error(`${revisions}`);
    }),
  };
}

/** Kills a member while puts go to another one: they go on, and go on when it is back. */
async function killUnderLoad(stage, victim, server, promised) {
  const puts = stage.ends(new Puts(server.url, `${victim.name}/`, { valueBytes: 1000 }));
  const more = async (when) => {
    const enough = puts.acknowledged.size + ENOUGH_PUTS;
    const done = () => {
      if (puts.acknowledged.size >= enough) return true;
      throw new Error(`${puts.acknowledged.size} of ${enough}, ${[...puts.others.values()].at(-1)}`);
    };
    await until(`puts to be acknowledged ${when}`, done, GOES_ON_MS);
  };
  await more('with all members');
  await victim.kill();
  await more(`without ${victim.name}`);
  await victim.start();
  await more(`with ${victim.name} again`);
  await puts.end();
  promised.of(puts);
  console.log(`# ${victim.name} was killed: ${puts.acknowledged.size} puts acknowledged`);
}

/**
 * What each member's store hashes to, by its name. A hub asks one member for as long as that is
 * there: so who has answered is ended.
 */
async function hashOfEach(hub, members) {
  const { members: listed } = await ask(hub, 'cluster/member/list', {});
  const { header } = await ask(hub, 'kv/range', { key: 'AA==' });
  const hashes = new Map();
  while (hashes.size < members.length) {
    await until('another member to tell its hash', async () => {
      const answer = await ask(hub, 'maintenance/hashkv', { revision: header.revision });
      const { name } = listed.find(({ ID }) => ID === answer.header.member_id);
      hashes.set(name, `${answer.hash} from ${answer.compact_revision ?? 0}`);
      await members.find((member) => member.name === name).kill();
      return true;
    });
  }
  return hashes;
}

/** One call by etcd's JSON gateway. */
async function ask({ url }, call, request) {
  const body = JSON.stringify(request);
  const response = await fetch(`${url}/v3/${call}`, { method: 'POST', body });
  const answer = await response.json();
  if (!response.ok) throw new Error(`${call}: ${answer.message}`);
  return answer;
}
