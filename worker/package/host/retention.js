// A directory remembers how much history it keeps, in the names of empty files such as `history-7d`
// and `compact-when-full-false`. Earlier releases ignore them.
//
// A change creates the new file, and then removes the old one. If a crash has left both, no history
// is given up until the option is given again.

import { kindOfFileError } from '../client/error-kinds.js';
import { HISTORY_BYTES, HISTORY_MS, HISTORY_REVISIONS } from '../generated/constants.js';
import { historyOf } from './history.js';

/** @import { Platform } from './open-store.js' */

/**
 * @typedef {{ history?: string | number, compactWhenFull?: boolean }} Retention
 * @typedef {Platform & { retention?: Retention }} Opener `retention` has the options of `openStore`
 */

const [HISTORY, WHEN_FULL] = ['history-', 'compact-when-full-'];
const DEFAULT = 'default';
/** Other files with these prefixes belong to the application. */
const VALUE = /^(all|default|true|false|\d+[smhd]?)$/;
/** The history that is kept by default: whichever limit comes first. */
const DEFAULT_LIMITS = {
  historyMs: HISTORY_MS,
  historyRevisions: HISTORY_REVISIONS,
  historyBytes: HISTORY_BYTES,
};

/**
 * The member's options for a value of `history`. Throws if it is invalid.
 *
 * @param {string | number} [history]
 */
export const limitsOf = (history = DEFAULT) =>
  history === DEFAULT ? DEFAULT_LIMITS : historyOf(history);

/**
 * The options of a store's member: what was given, or else what the directory has recorded. Without
 * `history`, the caller may be a backup, so nothing is compacted before a write.
 *
 * @param {Opener} platform
 * @param {string} dir
 */
export async function readRetention(platform, dir) {
  if (!platform.retention) return undefined;
  const names = await platform.names(dir);
  const { history, compactWhenFull = valuesIn(names, WHEN_FULL).every((it) => it === 'true') } =
    platform.retention;
  const limits = history === undefined ? recordedLimits(names) : limitsOf(history);
  return { ...limits, compactWhenFull, compactsAfterWrite: history === undefined };
}

/**
 * Records the default in the directory of a new store, which `open` must not take for its own.
 *
 * @param {Opener} platform
 * @param {string} dir
 */
export async function recordNewStore(platform, dir) {
  if (platform.retention)
    await platform.mark(dir, HISTORY + (platform.retention.history ?? DEFAULT));
}

/**
 * Records the options that were given, once the directory is open. `open` keeps all history, and
 * records that unless a store has recorded something else.
 *
 * @param {Opener} platform
 * @param {string} dir
 */
export async function recordRetention(platform, dir) {
  const { retention, whileSettingUp = (_, work) => work() } = platform;
  const changesOf = (/** @type {string[]} */ names) => {
    const isUnrecorded = valuesIn(names, HISTORY).length === 0;
    /** @type {Retention} */
    const given = retention ?? (isUnrecorded ? { history: 'all' } : {});
    return Object.entries({ [HISTORY]: given.history, [WHEN_FULL]: given.compactWhenFull }).filter(
      ([prefix, value]) => value !== undefined && valuesIn(names, prefix).join() !== `${value}`,
    );
  };
  if (changesOf(await platform.names(dir)).length === 0) return;
  await whileSettingUp(dir, async () => {
    const names = await platform.names(dir);
    // Another tab may have deleted the directory.
    if (names.length === 0) return;
    for (const [prefix, value] of changesOf(names)) {
      await platform.mark(dir, prefix + value);
      platform.replacing.sync?.(dir);
      for (const old of valuesIn(names, prefix))
        if (old !== `${value}`) await platform.remove(dir, prefix + old);
    }
  }).catch((error) => {
    // A directory on a full disk must open, so that keys can be deleted. The next open records them.
    if (kindOfFileError(error) !== 'DiskFull') throw error;
  });
}

/** @param {string[]} names */
function recordedLimits(names) {
  const [value, other] = valuesIn(names, HISTORY);
  return limitsOf(other ? 'all' : Number(value) || value);
}

/** @param {string[]} names @param {string} prefix */
const valuesIn = (names, prefix) =>
  names
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))
    .filter((value) => VALUE.test(value));
