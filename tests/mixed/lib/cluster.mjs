// A cluster with one member of each kind. Each kind has a slot: an endpoint for clients and a
// proxy, which stay the same when a new member replaces the old one.

import { ctl } from '../../lib/etcdctl.mjs';
import { sleep, until } from '../../lib/until.mjs';
import { HOSTS, KINDS } from './hosts.mjs';
import { lastingPorts } from './ports.mjs';
import { MemberProxy, SECOND_LINK } from './proxy.mjs';

/** The bound on each wait for the cluster. */
const PATIENCE_MS = 60_000;
const CALL_MS = 3000;
/** The pause after a refusal, such as `unhealthy cluster`, which lasts for five seconds. */
const RETRY_MS = 150;

export class MixedCluster {
  /** The slots by kind: `{ kind, url, proxy, hub, host, name, ids }`. `ids` ends with the newest. */
  slots = {};
  /** The slots whose member is in the cluster and serves. */
  present = new Set();
  #stage;
  #site;

  static async start(stage) {
    const cluster = new MixedCluster();
    await cluster.#start(stage);
    return cluster;
  }

  async #start(stage) {
    const addLink = (text) => text.replace(...SECOND_LINK);
    const site = await stage.site({ 'host.js': addLink });
    [this.#stage, this.#site] = [stage, site];
    const [shared, ...ports] = await lastingPorts(1 + KINDS.length);
    const hub = (port, slots) => {
      const urls = slots.map(({ proxy }) => proxy.url);
      return stage.hub({ site, port, flags: ['--advertise-client-urls', `${urls}`] });
    };
    for (const [n, kind] of KINDS.entries()) {
      const port = ports[n];
      const proxy = stage.ends(await MemberProxy.start({ shared, own: port }));
      this.slots[kind] = { kind, port, url: `http://127.0.0.1:${port}`, proxy, ids: [] };
    }
    const slots = Object.values(this.slots);
    await hub(shared, slots);
    // One after the other, so that nothing starts after a failure has ended the scene. The tab is
    // the slowest, and comes first.
    for (const slot of slots) {
      if (slot.kind !== 'server') slot.hub = await hub(slot.port, [slot]);
      await this.#startHost(slot, slot.kind, { members: KINDS });
    }
    for (const slot of slots) await this.admitted(slot);
  }

  /** Starts a member without data in an empty slot. */
  async startNewcomer(slot, name, link) {
    await slot.host.kill();
    // A hub trusts only the members that it has learnt from other members, until it restarts.
    await slot.hub?.kill();
    await slot.hub?.start();
    await this.#startHost(slot, name, { link });
  }

  async #startHost(slot, name, how) {
    const { kind, proxy, port } = slot;
    slot.name = name;
    slot.host = await HOSTS[kind](this.#stage, { name, proxy, port, site: this.#site, ...how });
    await slot.host.start();
  }

  /** Waits until the new member of a slot serves, and notes its id. */
  async admitted(slot) {
    await this.serve([slot]);
    slot.ids.push(
      (await this.retry(`the id of ${slot.name}`, () => this.entryOf(slot.name, slot))).ID,
    );
    this.present.add(slot);
  }

  /** The link of an invitation, which leads through the proxy of a slot. */
  async invite(slot) {
    const args = ['member', 'invite', '--vote'];
    const text = await this.retry('an invitation', () => ctl(this.any(), ...args));
    return Object.assign(new URL(text.trim()), { host: new URL(slot.proxy.url).host }).href;
  }

  /** A member's entry in the current list, if it has one. All of them are behind the relay. */
  async entryOf(name, at = this.any()) {
    const { members } = await call(at, 'cluster/member/list', { linearizable: true });
    return members.find((entry) => entry.name === name || entry.peerURLs?.[0] === peerUrl(name));
  }

  any() {
    return [...this.present][0];
  }

  /** The slot of the leader, once the leader itself and no other member says that it leads. */
  leader() {
    return this.retry('one leader', async () => {
      const slots = [...this.present];
      const all = await Promise.all(slots.map((slot) => call(slot, 'maintenance/status')));
      const leaders = slots.filter((_, n) => all[n].leader === all[n].header.member_id);
      return leaders.length === 1 && leaders[0];
    });
  }

  /** Waits until each of these members answers a linearizable read. */
  async serve(slots = this.present) {
    for (const slot of slots) await this.retry(`${slot.name} to serve`, () => read(slot));
  }

  /** The distinct hashes of the members' keys, at the current revision. */
  async hashes() {
    const { revision } = (await this.retry('a revision', () => read(this.any()))).header;
    const hashOf = (slot) =>
      this.retry(`the hash of ${slot.name}`, () => call(slot, 'maintenance/hashkv', { revision }));
    return new Set((await Promise.all([...this.present].map(hashOf))).map(({ hash }) => hash));
  }

  /** Repeats `attempt` until its result is true. */
  retry(what, attempt) {
    let pause = 0;
    const paced = async () => {
      await sleep(pause);
      pause = RETRY_MS;
      return attempt();
    };
    return until(what, paced, PATIENCE_MS);
  }
}

/** The placeholder by which `member add` names a member behind a relay. */
export const peerUrl = (name) => `http://${name}.relay:2380`;

/** A linearizable read. The test itself never writes a key, because the history would lack that. */
export const read = (slot, withinMs) => call(slot, 'kv/range', { key: 'AA==' }, withinMs);

/** Sends one request to the member of a slot, by etcd's JSON gateway. */
export async function call({ url, name }, path, request = {}, withinMs = CALL_MS) {
  const [body, signal] = [JSON.stringify(request), AbortSignal.timeout(withinMs)];
  const response = await fetch(`${url}/v3/${path}`, { method: 'POST', body, signal });
  const answer = await response.json();
  if (!response.ok) throw new Error(`${path} at ${name}: ${answer.message}`);
  return answer;
}
