// A member with an archive records since when it has waited for its cluster, in the name of an empty
// file. By that time, its next start tells the archive of a lost cluster from that of its own
// (crates/copies/sidecar/src/archive/founding.rs). Earlier releases ignore the file.

/**
 * @typedef {object} Files those of the member, unless it runs in memory
 * @property {() => string[]} names
 * @property {(name: string) => { flush(): void, close(): void }} open
 * @property {(name: string) => void} remove
 */

const PREFIX = 'waits-since-';

/** @param {Files | undefined} files */
const recordIn = (files) => files?.names().find((name) => name.startsWith(PREFIX));

/** @param {Files | undefined} files */
export function waitsSince(files) {
  const name = recordIn(files);
  return name ? Number(name.slice(PREFIX.length)) : undefined;
}

/**
 * Records at a start whether the member has to wait. An earlier time stays.
 *
 * @param {Files | undefined} files
 * @param {boolean} waits
 */
export function recordWaiting(files, waits) {
  const name = recordIn(files);
  if (name && !waits) files?.remove(name);
  if (name || !waits) return;
  const file = files?.open(PREFIX + Date.now());
  file?.flush();
  file?.close();
}
