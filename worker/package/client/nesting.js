// Refuses a transaction that is nested so deeply that the code which walks it would overflow the stack.

import { TXN_DEPTH } from '../generated/constants.js';
import { Code, EtcdError } from './error.js';

/** Up to this depth the server decides, because etcd allows more than Kvorum. */
const DEPTH_MAX = 256;

/** The error that a member has for such a transaction. */
export const tooDeep = () =>
  new EtcdError(Code.InvalidArgument, `kvorum: transactions nest no deeper than ${TXN_DEPTH}`);

/** @param {number} depth 1 for the outermost transaction */
export function checkDepth(depth) {
  if (depth > DEPTH_MAX) throw tooDeep();
}

/** @param {any} txn in etcd's JSON, and not yet checked */
export function checkNesting(txn, depth = 1) {
  if (!txn) return;
  checkDepth(depth);
  for (const ops of [txn.success, txn.failure].filter(Array.isArray))
    for (const op of ops) checkNesting(op?.request_txn ?? op?.requestTxn, depth + 1);
}
