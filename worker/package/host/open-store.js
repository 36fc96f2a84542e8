// `openStore`: a single member in a directory, with the upkeep of a store.

import { checkOptions, shown } from '../client/options.js';
import { historyOf } from './history.js';
import { opener } from './open.js';

const OPTIONS = [
  'dir',
  'history',
  'quotaBytes',
  'compactWhenFull',
  'user',
  'password',
  'token',
  'wasm',
  'thread',
];
/** The history that is kept by default: whichever limit comes first. */
const HISTORY = { ...historyOf('24h'), historyRevisions: 10_000, historyBytes: 1024 * 1024 };

/** The function `openStore` of a platform, which host/open.js describes. @param {object} platform */
export const storeOpener = (platform) =>
  /** @param {import('../index.js').OpenStoreOptions} options */
  async function openStore(options) {
    checkOptions('openStore', options, OPTIONS);
    const { history, compactWhenFull = true, ...others } = options;
    const { dir, quotaBytes } = others;
    if (typeof dir !== 'string' || dir === '') {
      throw new TypeError("openStore needs a directory, as in openStore({ dir: 'data' })");
    }
    if (quotaBytes !== undefined && !(Number.isSafeInteger(quotaBytes) && quotaBytes > 0)) {
      throw new RangeError(`a store's quota is a number of bytes, and not ${shown(quotaBytes)}`);
    }
    if (typeof compactWhenFull !== 'boolean') {
      throw new TypeError(
        `a store's compactWhenFull is true or false, and not ${shown(compactWhenFull)}`,
      );
    }
    const retention = history === undefined ? HISTORY : historyOf(history);
    const limits = { sleeps: true, smallFiles: true, compactWhenFull, ...retention };
    return opener({ ...platform, limits })({ ...others, members: 1 });
  };
