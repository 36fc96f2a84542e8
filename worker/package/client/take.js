// `take`: reads and deletes a key atomically. A deletion returns the value that it removed, so at
// most one caller gets it.

import { exactValue } from './values.js';

/** @import { Client, Data, TakeOptions } from '../index.js' */

/**
 * @param {Client} etcd
 * @param {Data} key
 * @param {TakeOptions<boolean, any>} options
 */
export async function take(etcd, key, options) {
  const { signal } = options;
  const [taken] = (await etcd.delete(key, { signal, prevKv: true, bytes: true })).prevKvs;
  return taken && exactValue(key, taken.value, options);
}
