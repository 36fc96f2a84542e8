// Mutual exclusion where files cannot be locked. Each contender puts a claim into a folder, and then
// looks at the other claims: of two at a time both may lose, but never both win.
//
// A claim is named MOUNT_NAMESPACE_PID_RANDOM. On Linux it is a listening socket, which the kernel
// closes with its process. Elsewhere a paused listener with a full backlog looks like a dead one. So
// there, and on file systems without sockets, it is an empty file, and only its PID can tell.

import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';

import { builtin } from './builtin.js';
import { randomName } from './file-lock.js';

/** @import { Server } from 'node:net' */

const IS_LINUX = process.platform === 'linux';
/** The types, as `statfs` has them, of file systems that only one kernel uses at a time. */
const LOCAL = {
  ext: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  zfs: 0x2fc12fc1,
  f2fs: 0xf2f52010,
  tmpfs: 0x01021994,
  overlay: 0x794c7630,
};

/**
 * Throws if it cannot tell whether the maker of another claim has ended.
 * @param {string} folder
 * @returns {Promise<(() => void) | undefined>} what withdraws the claim, or nothing if it has lost
 */
export async function tryClaim(folder) {
  const place = placeOf(folder);
  const own = [place.mount, place.namespace, process.pid, randomName()].join('_');
  const fd = openSync(folder, 'r');
  // The address of a socket has at most 107 bytes.
  const short = `/proc/self/fd/${fd}`;
  const server = IS_LINUX ? await listen(join(short, own)).catch(() => undefined) : undefined;
  const withdraw = () => {
    rmSync(join(folder, own), { force: true });
    server?.close();
    closeSync(fd);
  };
  let hasWon = false;
  try {
    // The last owner has removed the folder meanwhile.
    if (!server && fstatSync(fd).nlink === 0) return undefined;
    if (!server) writeFileSync(join(folder, own), '');
    const others = readdirSync(folder).filter((name) => name !== own);
    for (const name of others) {
      const state = await stateOf(join(folder, name), join(short, name), name, place);
      if (state === 'live') return undefined;
      if (state === 'unknown' && existsSync(join(folder, name))) {
        throw new Error(
          `cannot tell whether the process that made ${join(folder, name)} still runs, perhaps ` +
            `on another machine or in another container: if it has ended, remove ${folder}`,
        );
      }
    }
    // A winner has removed our socket if it looked between our bind and our listen.
    if (!existsSync(join(folder, own))) return undefined;
    for (const name of others) rmSync(join(folder, name), { force: true });
    hasWon = true;
    return withdraw;
  } finally {
    if (!hasWon) withdraw();
  }
}

/**
 * Only ESRCH says that there is no such process. Deno refuses to look without --allow-run.
 * @param {number} pid
 */
export function hasEnded(pid) {
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return /** @type {NodeJS.ErrnoException} */ (error).code === 'ESRCH';
  }
}

/**
 * A socket answers only within one mount of one running kernel, and a PID has its meaning only
 * within one namespace. Both are empty if this process may not know them.
 * @param {string} folder
 */
function placeOf(folder) {
  try {
    if (!IS_LINUX) {
      const namespace = builtin('node:os')
        .hostname()
        .replace(/[^a-z\d]/gi, '-');
      return { mount: process.platform, namespace };
    }
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(-13, -1);
    return {
      mount: `${boot}-${statSync(folder).dev}`,
      namespace: `${statSync('/proc/self/ns/pid').ino}`,
      isLocal: Object.values(LOCAL).includes(statfsSync(folder).type >>> 0),
    };
  } catch {
    return { mount: '', namespace: '' };
  }
}

/**
 * @param {string} path
 * @param {string} address
 * @param {string} name
 * @param {ReturnType<typeof placeOf>} place
 * @returns {Promise<'live' | 'dead' | 'unknown'>}
 */
async function stateOf(path, address, name, place) {
  const [mount, namespace, pid] = name.split('_');
  const isSameMount = mount !== '' && mount === place.mount;
  if (!statSync(path, { throwIfNoEntry: false })?.isSocket()) {
    return isSameMount && namespace === place.namespace && hasEnded(Number(pid))
      ? 'dead'
      : 'unknown';
  }
  try {
    await new Promise((resolve, reject) => {
      const socket = builtin('node:net').connect(address, () => resolve(socket.destroy()));
      socket.on('error', reject);
    });
    return 'live';
  } catch (error) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (error);
    // Its backlog is full.
    if (code === 'EAGAIN') return 'live';
    return code === 'ECONNREFUSED' && (isSameMount || place.isLocal) ? 'dead' : 'unknown';
  }
}

/**
 * @param {string} path
 * @returns {Promise<Server>}
 */
const listen = (path) =>
  new Promise((resolve, reject) => {
    const server = builtin('node:net').createServer((socket) => socket.destroy());
    // In a worker of `node:cluster`, the primary would otherwise have the socket.
    server.on('error', reject).listen({ path, exclusive: true }, () => resolve(server.unref()));
  });
