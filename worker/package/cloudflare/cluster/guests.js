// The Worker's part in admitting guests: it creates invitations, and finds an object for each socket.

import { Code, EtcdError } from '../../client/error.js';
import { invitationLink } from '../../client/invitation.js';
import { checkUser } from '../../client/member-names.js';
import { CHECKED_LATER, FLAG } from '../../client/option-types.js';
import { checkOptions, shown } from '../../client/options.js';
import { ask, stubOf } from './links.js';
import { withoutRemoved } from './removal.js';
import { invitationRefusal, objects } from './variables.js';

/** The path of a socket without `TOKEN`. */
export const GUEST_PATH = '/guest';
/** With this header, only the leader takes the socket. Its guests cost the fewest messages. */
export const LEADER_ONLY = 'Kvorum-Leader-Only';
const SOCKET_MS = 2500;

/**
 * The object that has answered last.
 *
 * @type {string | undefined}
 */
let preferred;

/** @param {any} env */
const candidates = (env) =>
  withoutRemoved(objects(env)).sort(
    (one, other) => Number(other === preferred) - Number(one === preferred),
  );

/** @type {typeof import('./index.js').invite} */
export async function invite(request, env, options = {}) {
  checkOptions('invite', options, {
    uses: CHECKED_LATER,
    seconds: CHECKED_LATER,
    votes: FLAG,
    user: CHECKED_LATER,
  });
  const { uses = 1, seconds = 300, votes = false, user } = options;
  if (user !== undefined) checkUser(user);
  for (const [name, value] of Object.entries({ uses, seconds })) {
    if (!(Number.isInteger(value) && value >= 1 && value < 2 ** 31))
      throw new RangeError(`${name} is a whole number, at least 1, and not ${shown(value)}`);
  }
  const refusal = env.TOKEN
    ? invitationRefusal(env)
    : 'kvorum: without the secret TOKEN, the cluster is open to everybody: set it first';
  if (refusal) throw new EtcdError(Code.FailedPrecondition, refusal);
  const terms = { uses, isLearner: !votes, votes };
  const { key } = await askAnyObject(env, (stub, name) => stub.kvorumInvite(name, seconds, terms));
  const link = invitationLink(new URL('/', request.url), key);
  return user === undefined ? link : `${link}&user=${encodeURIComponent(user)}`;
}

/**
 * Returns the answer of the first object that is available.
 *
 * @param {any} env
 * @param {(stub: any, name: string) => Promise<any>} call
 */
export async function askAnyObject(env, call) {
  let failure;
  for (const name of candidates(env)) {
    try {
      const answer = await call(stubOf(env, name), name);
      if (!answer.error) return answer;
      failure = new EtcdError(answer.error.code, answer.error.message);
      if (failure.code !== Code.Unavailable) break;
    } catch (error) {
      failure = new EtcdError(Code.Unavailable, `kvorum: member ${name} has just ended: ${error}`);
    }
  }
  throw failure;
}

/**
 * Passes on a socket that has no `TOKEN`, without its headers.
 *
 * @param {Request} request
 * @param {any} env
 */
export async function routeGuest({ headers, url }, env) {
  const inner = new URL(GUEST_PATH + new URL(url).search, url);
  const given = { Upgrade: 'websocket', 'CF-Connecting-IP': headers.get('CF-Connecting-IP') ?? '' };
  const names = new Set(candidates(env));
  for (const more of [{ [LEADER_ONLY]: '1' }, {}]) {
    for (const name of names) {
      const response = await Promise.race([
        ask(env, name, inner, { headers: { ...given, ...more } }).catch(() => {}),
        new Promise((resolve) => setTimeout(resolve, SOCKET_MS)),
      ]);
      if (response?.webSocket) {
        preferred = name;
        return response;
      }
      if (response) await response.body?.cancel();
      else names.delete(name);
    }
  }
  return new Response('try again\n', { status: 503 });
}
