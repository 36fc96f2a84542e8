// Starts members in this process and gives the client of their cluster.

import { checkLogin } from '../client/access.js';
import { taking } from '../client/arguments.js';
import { toBase64 } from '../client/bytes.js';
import { VOTERS } from '../generated/constants.js';
import { Channel } from './channel.js';
import { Client } from '../client/client.js';
import { SteadyClock } from './clock.js';
import { trackClose, whenClosed } from './closing-clients.js';
import { Cluster } from './cluster.js';
import { Code } from '../client/error.js';
import { isKind } from '../client/error-kinds.js';
import { Guest, paced } from './guest.js';
import { chooseName } from './guest-directory.js';
import { joinOptions, untilServed } from './joining.js';
import { allowLeaving } from './leave.js';
import { LocalWay } from './local-way.js';
import { loggedIn } from '../client/login.js';
import { member } from './member.js';
import { ARCHIVE_OPTIONS, OPEN_OPTIONS } from './open-options.js';
import { checkOptions, shown } from '../client/options.js';
import { PipelinedCluster } from './pipelined-cluster.js';
import { sleep } from '../client/pauses.js';
import { REAL_TIME, clientTime } from '../client/time.js';
import { withPromptSyncs } from './prompt-syncs.js';
import { recoverReplacement } from './replace.js';
import { readRetention, recordNewStore, recordRetention } from './retention.js';
import { beginInDirectory, startError } from './starts.js';
import { checkUnused } from './unused-directory.js';

const ASK_AGAIN_MS = 10;
// Clusters in files are told from all others by their members' directories; their name is the same.
export const NAME = 'default';
const NO_RELAY = 'kvorum: nobody can join at this address, because a member in Node has no relay; '
  + 'create the invitation at a server, a hub or a cluster on Cloudflare';

/**
 * The function `open` of a platform, which offers
 *
 *   module(wasm)         the compiled wasm module, which may be elsewhere than usual
 *   thread(script)       a member on a thread of its own: post, onmessage, end; if it has threads
 *   openFiles(dir)       a member's directory
 *   names(dir)           what is in a directory, which is made if it is missing
 *   mark(dir, name)      an empty file
 *   remove(dir, name)    deletes a file or a folder
 *   replacing            the steps of replace.js
 *   share(options, …)    where others may have a directory: the way to the members that run there
 *   persistStorage()     where directories may be evicted: asks to keep them
 *   listen(way, url, …)  a server for clients in other processes
 *   openSidecar(options) what follows another cluster or writes an archive for a member
 *   limits               options of members where memory is short
 *   retention            the options of a store for its history: see retention.js
 *   methods(client, way) further methods of the client
 *   hold()               keeps the process alive until the function that it returns is called
 */
export const opener = (platform) => taking('open', 1, async function open(options = {}) {
  options = checkOptions('open', options, OPEN_OPTIONS);
  const { dir, listen, token, clock, seed } = options;
  check(options);
  if ((options.follow || options.archive) && !platform.openSidecar) {
    throw new TypeError('follow and archive are for Node and Deno, and not for browsers');
  }
  const login = checkLogin(options);
  let joining = joinOptions(options);
  const release = platform.hold();
  try {
    if (dir !== undefined) await whenClosed(dir);
    let chosen;
    const choose = async () => (chosen = await members(platform, options));
    const asGuest = { dir, offline: options.offline, join: paced(options.join) };
    const run = (names, parts) => {
      const begin = (...more) => start({ ...platform, ...parts }, options, ...more);
      if (!options.join) return begin(names);
      return new Guest(platform, asGuest, names[0], (name, ...more) => begin([name], ...more)).join(joining);
    };
    const isShared = dir !== undefined && platform.share;
    const way = await (isShared ? platform.share(options, choose, run) : run(await choose()));
    joining = {};
    const finish = async () => {
      if (dir !== undefined && !options.join && chosen.length === 1) await recordRetention(platform, dir);
      // Others say by themselves who they are.
      return listen && platform.listen(way, listen, { module: await platform.module(options.wasm) });
    };
    const server = await finish().catch(async (error) => {
      await way.close();
      throw error;
    });
    const transport = loggedIn(new LocalWay(way, platform, options, chosen), login, token);
    await way.presences?.watch(transport);
    const client = new Client(transport, server, clientTime(clock, seed));
    if (dir !== undefined) trackClose(client, dir);
    if (options.join) allowLeaving(client, way, () => isShared && platform.deleteDirectory(dir));
    return Object.assign(client, platform.methods?.(client, transport));
  } finally {
    release();
  }
});

/** Starts these members, and gives the way to them once they serve. */
async function start(platform, options, names, asGuest, ready) {
  const { dir, join, seed, clock, quotaBytes, threads, wasm, thread, follow, archive } = options;
  // What one caller alone uses in memory need not wait for a thread.
  const isSmall = names.length === 1 && dir === undefined && !join && !follow && !archive;
  const apart = threads ?? (seed === undefined && !clock && !isSmall);
  const time = apart ? undefined : clock ?? new SteadyClock();
  const ports = wire(names, platform.thread ? clock : time);
  // With a seed, the order of events must not depend on how long they take.
  const isPrompt = isSmall && !apart && !clock && seed === undefined;
  const ordersPuts = names.length > 1 && !follow;
  const module = await platform.module(wasm);
  // In a browser, another tab may have changed it since this one has opened the directory.
  const retention = await readRetention(platform, dir);
  // The first member starts alone, so without a folder of the second there is no cluster to join.
  const isNew = archive && (dir === undefined || !(await platform.names(dir)).includes(names[1]));
  const members = names.map(() => (apart ? platform.thread(thread) : here(platform)));
  let cluster;
  try {
    await beginAll(members, clock, (place) => ({
      module,
      options: {
        cluster: NAME,
        member: names[place],
        members: names,
        clock: isPrompt ? withPromptSyncs(time) : time,
        seed: seed === undefined ? undefined : seed + place / VOTERS,
        smallFiles: Boolean(platform.share) && dir !== undefined && names.length === 1 && !join,
        ...platform.limits,
        ...retention,
        quotaBytes: quotaBytes ?? platform.limits?.quotaBytes,
        ordersPuts,
        interactive: options.interactive,
        follow,
        archive,
        isFirstOfAll: isNew && place === 0,
        invitationRefusal: options.listen ? NO_RELAY : undefined,
        ...asGuest,
      },
      dir: dir === undefined ? undefined : `${dir}/${asGuest?.folder ?? names[place]}`,
      ports: ports[place],
    }), dir !== undefined && !platform.share);
    cluster = new (ordersPuts ? PipelinedCluster : Cluster)(platform, members);
    await ready?.(cluster);
    if (!ready || follow) await untilServed(cluster, {}, (...more) => served(cluster, follow, clock, ...more));
    return cluster;
  } catch (error) {
    if (dir !== undefined) await cluster?.close();
    await Promise.all(members.map((one) => one.end()));
    throw error;
  }
}

function check(options) {
  const { members, dir, join, threads, seed, clock } = options;
  if (join && (members !== undefined || seed !== undefined || clock)) {
    throw new TypeError('who joins a cluster is one member of it, in its time');
  }
  if (options.offline && !(join && dir !== undefined)) {
    throw new TypeError('offline needs both dir and join');
  }
  if (typeof options.archive === 'object') checkOptions('archive', options.archive, ARCHIVE_OPTIONS);
  if (options.interactive && !join) throw new TypeError('interactive needs join');
  const possible = Number.isInteger(members) && members >= 1 && members <= VOTERS;
  if (members !== undefined && !possible) {
    throw new RangeError(`a cluster has 1 to ${VOTERS} members, and not ${shown(members)}`);
  }
  if ((seed !== undefined || clock) && (threads || dir !== undefined)) {
    throw new TypeError('what has a seed or a clock of its own runs in memory, on this thread');
  }
}

/**
 * Asks for an answer that the whole cluster vouches for: from then on it takes writes. This one is for
 * everybody, also in a cluster that has users.
 */
async function served(cluster, follow, clock, signal, hasStalled) {
  try {
    // A replica serves once it has its data, also while the followed cluster is away.
    if (follow) await cluster.call('/v3/kv/range', replicaProbe(follow), signal);
    else await cluster.call('/v3/auth/status', {}, signal);
    return true;
  } catch (error) {
    if (follow && isKind(error, 'UserEmpty', 'ReplicaDiffers')) return true;
    if (error.code !== Code.Unavailable || hasStalled()) throw error;
  }
  await (clock ? clock.settled() : sleep(ASK_AGAIN_MS, REAL_TIME));
  return false;
}

const replicaProbe = ({ prefix }) => ({ key: toBase64(prefix || '\0'), serializable: true });

/** The names of the members that run here. */
async function members(platform, { dir, join, name, members: wanted }) {
  if (join) return [await chooseName(platform, dir, name)];
  const count = dir === undefined ? wanted ?? 1 : await formation(platform, dir, wanted);
  return Array.from({ length: count }, (_, place) => `${place + 1}`);
}

/** How many members a cluster's directory has: it is written down when they are first chosen. */
async function formation(platform, dir, wanted) {
  const names = await recoverReplacement(platform, dir);
  if (names.some((name) => name.startsWith('joined-'))) {
    throw new Error(`${dir} is that of a member of another cluster: open it with its link again`);
  }
  const [known] = names.flatMap((name) => /^members-(\d+)$/.exec(name)?.[1] ?? []).map(Number);
  if (known === undefined) {
    checkUnused(dir, names, wanted ?? 1);
    await platform.mark(dir, `members-${wanted ?? 1}`);
    await recordNewStore(platform, dir);
    return wanted ?? 1;
  }
  if (platform.limits?.sleeps && known !== 1) {
    throw new Error(`${dir} holds a cluster of ${known}, and a store has one member: use open()`);
  }
  if (wanted !== undefined && wanted !== known) {
    throw new Error(`${dir} holds a cluster of ${known}, and not of ${wanted}: open it without a `
      + 'number, or choose another directory');
  }
  return known;
}

/** For each member the ports to all others. */
function wire(names, clock) {
  const ports = names.map(() => []);
  for (let one = 0; one < names.length; one += 1) {
    for (let other = one + 1; other < names.length; other += 1) {
      const { port1, port2 } = clock ? new Channel(clock) : new MessageChannel();
      ports[one].push(port1);
      ports[other].push(port2);
    }
  }
  return ports;
}

/** A member on the caller's own thread. */
function here(platform) {
  const one = { onmessage: null, end() {} };
  one.post = member(platform.openFiles, (message) => one.onmessage?.(message), platform.openSidecar);
  return one;
}

/** With a clock the members start one after the other, so that each run has the same order. */
async function beginAll(members, clock, messageAt, mayBeContended) {
  if (mayBeContended) {
    await beginInDirectory(members, (one, place) => begin(one, messageAt(place)));
    return;
  }
  if (!clock) {
    await Promise.all(members.map((one, place) => begin(one, messageAt(place))));
    return;
  }
  for (const [place, one] of members.entries()) {
    await begin(one, messageAt(place));
    await clock.settled();
  }
}

const begin = (one, message) => new Promise((resolve, reject) => {
  one.onmessage = ({ type, reason, kind }) => {
    if (type === 'started') resolve();
    // The others may still be starting.
    else if (type === 'leads') one.leads = true;
    else if (reason) reject(startError(reason, kind));
  };
  one.post({ type: 'start', ...message });
});
