// A member cancels a watch at a revision whose events do not fit in its memory. The watcher can go on
// with the next revision.

import { OVERSIZED } from '../generated/constants.js';

const REASON = new RegExp(`${OVERSIZED} (\\d+)`);

/**
 * The revision at which a watch was canceled as too large, or undefined for any other reason.
 *
 * @param {unknown} reason
 */
export function oversizedRevision(reason) {
  const found = REASON.exec(String(reason));
  return found ? Number(found[1]) : undefined;
}
