// Starts the members of a test, and gives their cluster.

import { checkLogin } from '../client/access.js';
import { VOTERS } from '../generated/constants.js';
import { SteadyClock } from '../host/clock.js';
import { LOGIN } from '../client/known-options.js';
import { CHECKED_LATER, FLAG, NUMBER } from '../client/option-types.js';
import { checkOptions, shown } from '../client/options.js';
import { holdProcess } from '../client/time.js';
import { CLOCK, QUOTA, WASM } from '../host/open-options.js';
import { TestCluster } from './cluster.js';
import { Members } from './members.js';
import { openRules } from './rules.js';
import { decodeState } from './state.js';

/** @import { MemberClock } from '../client/time.js' */
/** @import { ClusterOptions } from '../testing.js' */
/** @import { SavedMember } from './state.js' */

/**
 * @typedef {object} Platform
 * @property {(wasm: ClusterOptions['wasm']) => Promise<WebAssembly.Module>} module
 * @property {(packed: Uint8Array<ArrayBuffer>) => Promise<BufferSource>} gunzip
 * @property {typeof import('../node/server.js').listen} [listen]
 * @property {typeof import('../http/members.js').withClientUrl} [withClientUrl]
 */

const OPTIONS = {
  ...LOGIN,
  members: CHECKED_LATER,
  seed: NUMBER,
  clock: CLOCK,
  state: CHECKED_LATER,
  quotaBytes: QUOTA,
  wasm: WASM,
  quickFailover: FLAG,
  failoverTimeoutMs: CHECKED_LATER,
};
const FAILOVER_TIMEOUT_MAX_MS = 60_000;
const MEMBERS = 3;

/** @param {Platform} platform */
export function clusterOpener(platform) {
  return async function cluster(/** @type {ClusterOptions} */ given = {}) {
    const options = checkOptions('cluster', given, OPTIONS);
    check(options);
    const { seed, quotaBytes } = options;
    const saved = savedMembers(options);
    const clock = /** @type {MemberClock} */ (options.clock ?? new SteadyClock());
    const release = holdProcess();
    /** @type {Members | undefined} */
    let members;
    try {
      const [module, rules] = await Promise.all([
        platform.module(options.wasm),
        openRules(platform, saved.length, options),
      ]);
      members = new Members({ platform, module, rules, clock, seed, quotaBytes }, saved);
      await members.run('start');
      return new TestCluster(members, options);
    } catch (error) {
      members?.close();
      throw error;
    } finally {
      release();
    }
  };
}

/** @param {ClusterOptions} options */
function check(options) {
  checkLogin(options);
  const { members = MEMBERS } = options;
  if (!Number.isInteger(members) || members < 1 || members > VOTERS) {
    throw new RangeError(`a cluster has 1 to ${VOTERS} members, and not ${shown(members)}`);
  }
  checkFailover(options);
}

/** @param {ClusterOptions} options */
function checkFailover({ quickFailover, failoverTimeoutMs: ms }) {
  if (ms === undefined) return;
  if (quickFailover) throw new TypeError('give quickFailover or failoverTimeoutMs, not both');
  if (typeof ms === 'number' && ms >= 0 && ms <= FAILOVER_TIMEOUT_MAX_MS) return;
  throw new RangeError(
    `failoverTimeoutMs is 0 to ${FAILOVER_TIMEOUT_MAX_MS}, and not ${shown(ms)}`,
  );
}

/**
 * @param {ClusterOptions} options
 * @returns {SavedMember[]}
 */
function savedMembers({ members, state }) {
  if (state === undefined) {
    return Array.from({ length: members ?? MEMBERS }, () => ({ boots: 0, directory: new Map() }));
  }
  const saved = decodeState(state);
  if (members !== undefined && members !== saved.length) {
    throw new RangeError(
      `this state holds a cluster of ${saved.length}, and not of ${members}: omit the option members`,
    );
  }
  return saved;
}
