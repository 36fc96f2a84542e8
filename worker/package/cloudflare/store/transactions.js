// Tracks the application's own transactions on the object's storage. A rollback undoes everything
// that was saved meanwhile, so the store must not run its work inside one.

import { Code } from '../../client/error.js';

/** The answer to a write of `ownStore` in such a transaction. */
export const IN_TRANSACTION = {
  code: Code.FailedPrecondition,
  text: 'kvorum: ownStore cannot write inside ctx.storage.transaction, whose rollback would undo an acknowledged write: write before or after it',
};

/**
 * Returns a function that says whether such a transaction is open.
 *
 * @param {any} storage
 */
export function watchTransactions(storage) {
  const transaction = storage.transaction.bind(storage);
  let open = 0;
  storage.transaction = async (/** @type {unknown[]} */ ...args) => {
    open += 1;
    try {
      return await transaction(...args);
    } finally {
      open -= 1;
    }
  };
  return () => open > 0;
}
