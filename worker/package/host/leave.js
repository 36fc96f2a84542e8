// Ends a guest's membership.

import { taking } from '../client/arguments.js';

/** @import { Transport } from '../client/transport.js' */
/** @import { Client } from '../index.js' */

/** The path of the call by which a guest leaves. */
export const LEAVE = 'leave';

/** @type {WeakMap<object, () => Promise<void>>} */
const leavers = new WeakMap();

/**
 * Lets `leave` take this client.
 *
 * @param {Pick<Client, 'close' | 'namespace'>} client
 * @param {Transport & { onleft?: () => Promise<void> }} transport a guest, or a shared directory
 * @param {() => unknown} endOtherTabs which would join again
 */
export function allowLeaving(client, transport, endOtherTabs) {
  // Views would take the end of the transport for a failure while their client is open.
  transport.onleft = () => client.close();
  leavers.set(client, async () => {
    // The close of a namespace waits for the writes of its client, and leaves that open.
    await client.namespace('').close();
    await transport.call(LEAVE, { leaves: true });
    await endOtherTabs();
    await client.close();
  });
}

/** @type {typeof import('../index.js').leave} */
export const leave = /* @__PURE__ */ taking('leave', 1, async (client) => {
  const leaver = leavers.get(client);
  if (!leaver) throw new TypeError('leave takes the client that open({ join }) has returned');
  await leaver();
});
