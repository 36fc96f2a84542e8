// The option `history` of stores, and the times in their options.

import { shown } from '../client/options.js';

/** @type {Record<string, number>} */
const UNIT_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** @param {string | number} history */
export function historyOf(history) {
  if (history === 'all') return {};
  if (Number.isSafeInteger(history) && Number(history) > 0) return { historyRevisions: history };
  const historyMs = milliseconds(history);
  if (historyMs) return { historyMs };
  throw new RangeError(
    `a store's history is a time such as '24h', a number of revisions or 'all', and not ${shown(history)}`,
  );
}

/**
 * The length of a time such as `90s`, `5m`, `24h` or `7d`; 0 for anything else.
 *
 * @param {unknown} time
 */
export function milliseconds(time) {
  const [, count, unit] = String(time).match(/^(\d{1,6})([smhd])$/) ?? [];
  return unit ? Number(count) * UNIT_MS[unit] : 0;
}
