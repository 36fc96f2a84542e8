// Restores an archive through the sidecar's module, which keeps only the texts of a store's errors.

/**
 * @typedef {object} Store the receiver of a history
 * @property {() => void} restart
 * @property {(part: Uint8Array<ArrayBuffer>) => void} add
 * @property {(line: string) => void} [onProgress]
 */

/**
 * Calls `sidecar.restore`. If that only repeats an error of the store, this throws the store's own,
 * which has its kind.
 *
 * @param {{ restore(isAlone: boolean, store: Store, waitsSince?: number): Promise<string | undefined> }} sidecar
 * @param {boolean} isAlone whether the cluster has a single member
 * @param {Store} store
 * @param {number} [waitsSince] see waiting.js
 */
export function restoreArchive(sidecar, isAlone, store, waitsSince) {
  /** @type {any} */
  let ofStore;
  /** @type {Store} */
  const observed = {
    onProgress: store.onProgress,
    restart: () => store.restart(),
    add(part) {
      try {
        return store.add(part);
      } catch (error) {
        ofStore = error;
        throw error;
      }
    },
  };
  return sidecar.restore(isAlone, observed, waitsSince).catch((error) => {
    throw ofStore?.kind && ofStore.message === error.message ? ofStore : error;
  });
}
