// `take`: reads and deletes a key atomically. A deletion returns the value that it removed, so at
// most one caller gets it.

import { exactValue } from './values.js';

/**
 * @param {import('../index.js').Client} etcd
 * @param {import('../index.js').Data} key
 * @param {import('../index.js').TakeOptions<boolean, any>} options
 */
export async function take(etcd, key, options) {
  const { signal } = options;
  const [taken] = (await etcd.delete(key, { signal, prevKv: true, bytes: true })).prevKvs;
  return taken && exactValue(key, taken.value, options);
}
