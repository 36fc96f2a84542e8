// The phases of a guest, and what each means for its client: the state of the connection that the
// client sees, and the position of the gate for its calls. guest.js makes the transitions.
//
//   starting ── connected, or has a copy ──► serving ── closed, refused, or left ──► ended
//                                             │   ▲                                    ▲
//                                     removed ▼   │ connected                          │
//                    away ◄──── fails, ────► rejoining ── the cluster is another ──────┘
//                            and a pause
//
// contact-state.js has the states of the member that serves.

import { isKind } from '../client/error-kinds.js';
import { Code, EtcdError } from '../client/error.js';
import { withOutcome } from '../client/outcome.js';
import { UNINVITED, isRefusal, isRemoval } from './guest-errors.js';

/** @import { Contact } from '../client/copy.js' */
/** @import { Cluster } from './cluster.js' */
/** @import { Status } from './contact.js' */
/** @import { Position } from './gate.js' */

/**
 * @typedef {{ name: 'serving', cluster: Cluster } | { name: 'starting' | 'rejoining' | 'away' | 'ended', error: EtcdError }} Phase
 *   `error` is what calls fail with in that phase
 */

/**
 * Whether the leader has answered the member's last probe.
 *
 * @param {Status} [status]
 */
export const isInTouch = (status) => status?.state === 'connected' || Boolean(status?.isLagging);
/**
 * Whether the relay no longer admits the member, because it lacks an invitation.
 *
 * @param {Status} [status]
 */
export const isTurnedAway = (status) => status?.state === 'offline' && status.isUninvited;

/**
 * @param {Phase} phase
 * @param {Status | undefined} status
 * @param {boolean} restarts whether a member that has crashed starts again, as it does where tabs
 *   share the directory
 * @returns {Contact}
 */
export function contactOf(phase, status, restarts) {
  const { state = 'connecting', progress, isInDoubt, isLagging } = status ?? {};
  if (phase.name === 'serving' && isTurnedAway(status))
    return { state: 'removed', end: { code: Code.Aborted, message: UNINVITED } };
  if (phase.name === 'serving') return { state, progress, isInDoubt, isLagging };
  if (phase.name !== 'ended') {
    const isBack = state === 'catching-up' || state === 'connected';
    return isBack ? { state: 'catching-up', progress } : { state: 'removed' };
  }
  const end = { code: phase.error.code, message: phase.error.message };
  if (isKind(phase.error, 'ClusterReplaced')) return { state: 'replaced', end };
  if (isRemoval(phase.error)) return { state: 'removed', end };
  return restarts && !isRefusal(phase.error) ? { state: 'connecting' } : { state: 'offline', end };
}

/**
 * @param {Phase} phase
 * @param {Status | undefined} status
 * @param {boolean} [servesOffline] the option `offline`
 * @returns {Position}
 */
export function gatePositionOf(phase, status, servesOffline) {
  if (phase.name !== 'serving') {
    const mode = phase.name === 'rejoining' ? 'suspended' : 'closed';
    return { mode, error: withOutcome(phase.error, true) };
  }
  const { state, cause } = status ?? {};
  if (!cause) return { mode: 'open' };
  const mode = state === 'offline' && servesOffline ? 'draining' : 'holding';
  return { mode, error: new EtcdError(Code.Unavailable, cause) };
}
