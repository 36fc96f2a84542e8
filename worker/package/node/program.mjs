// Runs a member in Node as a program, which prints its events as lines of JSON. `member.mjs` uses
// it with a built site, and `npx kvorum --relay` with the npm package.

import { existsSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';

import { startConverting, startHost } from '../host/lifecycle.js';
import { checkNoOtherData } from '../host/unused-directory.js';
import { NodeFiles } from './files.mjs';

/**
 * The modules that a member needs. The caller imports them, because their paths differ between
 * the site and the package.
 * @typedef {object} Parts
 * @property {any} wasm the exports of the module
 * @property {any} Host the class in `host.js`
 * @property {(link: string) => object} invited turns an invitation link into options (`host.js`)
 * @property {object} [sidecar] follows another cluster, or writes an archive
 * @property {(files: any) => Promise<boolean>} [converted] converts a data directory of an early
 *   version, and returns whether it did
 */

/**
 * The arguments of the command line.
 * @typedef {object} Args
 * @property {string} dir
 * @property {string} [relay]
 * @property {string} [join]
 * @property {string} member
 * @property {string} members
 * @property {string} cluster
 * @property {string} [token]
 */

/**
 * Ends the process with an error message. It may quote arguments, so passwords in URLs and the keys
 * of invitations are hidden.
 * @param {string} text
 * @returns {never}
 */
export function fail(text) {
  const hidden = text
    .replace(/(:\/\/[^\s:]*:)\S*@/g, '$1***@')
    .replace(/join=[0-9a-f]{8,}/gi, 'join=***');
  process.stderr.write(`kvorum: ${hidden}\n`);
  process.exit(1);
}

/** @param {any} error */
const reason = (error) => String(error?.message ?? error);

/**
 * The options for starting the member.
 * @param {Parts} parts
 * @param {Args} args
 */
function optionsOf({ invited }, { relay, join: link, member, members, cluster, token }) {
  const options = { cluster, member, members: members.split(','), token, build: '' };
  try {
    if (link) return { ...options, members: [member], ...invited(link) };
  } catch (error) {
    fail(`--join: ${reason(error)}`);
  }
  return { ...options, relay: relay?.split(',') };
}

/**
 * A replacer for `JSON.stringify`, which does not support BigInt.
 * @param {string} _
 * @param {unknown} value
 */
const bigIntToString = (_, value) => (typeof value === 'bigint' ? value.toString() : value);

/**
 * Runs a member, and ends the process with it.
 * @param {Parts} parts
 * @param {Args} args
 */
export async function runMember(parts, args) {
  const { wasm, Host, sidecar, converted } = parts;
  const options = optionsOf(parts, args);
  const files = await open(args.dir);

  /** @param {number} code */
  function end(code) {
    host.shut();
    process.stdout.write(`${JSON.stringify({ type: 'longest', ...host.longest })}\n`);
    files.close();
    process.exit(code);
  }

  const host = new Host(wasm, options, (/** @type {{ type: string }} */ message) => {
    process.stdout.write(`${JSON.stringify(message, bigIntToString)}\n`);
    if (message.type === 'left') end(0);
    else if (['halted', 'failed'].includes(message.type)) end(1);
  });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => host.leave());

  try {
    await startConverting(
      () => startHost(host, wasm, files, sidecar),
      () => converted?.(files),
    );
  } catch (error) {
    files.close();
    fail(reason(error));
  }
}

/** @param {string} dir */
async function open(dir) {
  try {
    if (existsSync(dir)) checkNoOtherData(dir, readdirSync(dir));
    return await NodeFiles.open(resolve(dir));
  } catch (error) {
    return fail(`cannot use the data directory: ${reason(error)}`);
  }
}
