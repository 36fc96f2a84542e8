// An object whose member the cluster has removed. It records that permanently, and from then on
// starts no member and sets no alarm. The Worker and its peers stop calling it, so that it is no
// longer billed.

/// <reference path="../platform.d.ts" />

import { Code } from '../../client/error.js';
import { errorResponse } from '../../http/json.js';

/** The header of its responses. */
const REMOVED_HEADER = 'Kvorum-Removed';

/** @param {string} name */
export const removalAdvice = (name) =>
  `the member has been permanently removed from the cluster, so the object ${JSON.stringify(name)} has stopped for good. ` +
  'Leave MEMBERS as it is, and list only the other objects in OBJECTS. An object cannot rejoin: ' +
  'to have another voter, invite a server, or import an export into a new cluster';

/** @param {ObjectState['storage']} storage */
export function noteRemoval(storage) {
  storage.sql.exec('CREATE TABLE IF NOT EXISTS removed (unused)');
  storage.deleteAlarm();
}

/** @param {ObjectState['storage']} storage */
export const wasRemoved = ({ sql }) =>
  sql.exec("SELECT 1 FROM sqlite_master WHERE name = 'removed'").toArray().length > 0;

/**
 * The answer of an object that has halted for this reason.
 *
 * @param {string} reason
 * @param {boolean} isRemoved
 */
export function haltedResponse(reason, isRemoved) {
  const response = errorResponse({ code: Code.Unavailable, text: reason });
  if (isRemoved) response.headers.set(REMOVED_HEADER, '1');
  return response;
}

/** @param {Response} response */
export const isFromRemoved = ({ headers }) => headers.has(REMOVED_HEADER);

/**
 * Whether each object that has answered this Worker is still a member.
 *
 * @type {Map<string, boolean>}
 */
const isMember = new Map();

/**
 * The objects to send requests to. If all were removed, it returns them all, so that they report
 * it.
 *
 * @param {string[]} names
 */
export function withoutRemoved(names) {
  const members = names.filter((name) => isMember.get(name) !== false);
  return members.length > 0 ? members : names;
}

/**
 * Passes a request to an object, or to the next one if that was removed.
 *
 * @param {Request} request
 * @param {string[]} names the objects that may answer
 * @param {(name: string, request: Request) => Promise<Response>} ask
 */
export async function askMember(request, names, ask) {
  const [name, ...others] = withoutRemoved(names);
  // A copy of the body costs memory, so a known member gets the only one.
  const copy = others.length > 0 && !isMember.has(name) ? request.clone() : undefined;
  const response = await ask(name, request);
  isMember.set(name, !isFromRemoved(response));
  if (!copy || !isFromRemoved(response)) return response;
  await response.body?.cancel();
  return askMember(copy, others, ask);
}
