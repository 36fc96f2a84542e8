// Starts and ends the member of a `Host`, in the same way on all platforms.

/** @import { Exports } from '../generated/kvorum_worker.js' */
/** @import { Host } from './host.js' */

/**
 * Starts the member of a host. Without a sidecar it runs, or has thrown, when this returns. With
 * one, it may first restore an archive, and the result is a promise.
 *
 * @param {Host} host
 * @param {Exports} wasm the instance that the host has
 * @param {object} [files] the member's directory; without it the data is in memory
 * @param {object} [sidecar] follows another cluster, or writes an archive
 */
export function startHost(host, wasm, files, sidecar) {
  const disk = files ? wasm.Disk.onFiles(files) : wasm.Disk.inMemory();
  return sidecar ? host.runWith(disk, sidecar) : host.run(disk);
}

/**
 * Starts a member. If that fails because its directory is of an early version, converts the
 * directory, and starts it again.
 *
 * @param {() => unknown} start
 * @param {() => Promise<boolean> | undefined} convert returns whether it has converted anything
 */
export async function startConverting(start, convert) {
  try {
    await start();
  } catch (error) {
    if (!(await convert())) throw error;
    await start();
  }
}

/**
 * Ends a host for good, and frees the memory of its member.
 *
 * @param {Host} host
 */
export function endHost(host) {
  /** @type {{ free(): void } | null} */ (host.shut())?.free();
  host.close();
}
