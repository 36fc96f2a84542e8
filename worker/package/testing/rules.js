// The rules of faults, which are the wasm module of worker/faults. Its script contains it, so a test
// needs only the file of the member's module.

import { fromBase64 } from '../client/bytes.js';
import { WASM, instantiate } from '../generated/kvorum_faults.js';

/** @import { ClusterOptions } from '../testing.js' */
/** @import { Platform } from './open.js' */

/** @typedef {import('../generated/kvorum_faults.js').Rules} Rules */

/** @type {Promise<WebAssembly.Module> | undefined} */
let compiled;

/**
 * Returns the rules for one cluster. They have an instance of their own, whose memory ends with them.
 *
 * @param {Platform} platform
 * @param {number} members
 * @param {ClusterOptions} options
 */
export async function openRules({ gunzip }, members, { quickFailover, failoverTimeoutMs }) {
  compiled ??= gunzip(fromBase64(WASM)).then((wasm) => WebAssembly.compile(wasm));
  const { Rules } = await instantiate(await compiled);
  return new Rules(members, Boolean(quickFailover), failoverTimeoutMs);
}
