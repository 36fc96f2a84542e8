// Creates invitations, and their links.

/**
 * @typedef {(path: string, request: object) => Promise<any>} Call its path is the part after `/v3/`
 */

/**
 * Creates an invitation, and returns its key in base64. It expires after `seconds` by the members'
 * clocks, even if they restart.
 *
 * @param {Call} call
 * @param {number} seconds
 * @param {{ uses: number, isLearner: boolean, votes: boolean }} terms
 * @returns {Promise<string>}
 */
export async function createInvitation(call, seconds, terms) {
  const { ID: lease } = await call('lease/grant', { TTL: seconds, forInvitation: true });
  return (await call('cluster/member/add', { invitation: { ...terms, lease } })).invitation.key;
}

/**
 * @param {string | URL} address of the cluster
 * @param {string} key
 */
export function invitationLink(address, key) {
  const bytes = [...atob(key)].map((char) => char.charCodeAt(0).toString(16).padStart(2, '0'));
  // Without the last slash, the web UI below a path would look for its files at the root.
  return new URL(`#join=${bytes.join('')}`, `${address}`.replace(/\/*$/, '/')).href;
}
