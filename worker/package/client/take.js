// Takes a value. A deletion returns what it has deleted, so at most one caller gets that.

import { checkOptions } from './options.js';

/**
 * @param {import('../index.js').Client} etcd
 * @param {import('../index.js').Data} key
 * @param {import('../index.js').TakeOptions<boolean, any>} options
 */
export async function take(etcd, key, options) {
  checkOptions('take', options, ['as', 'bytes', 'signal']);
  // The value would be lost otherwise.
  if (options.as && typeof options.as.decode !== 'function')
    throw new TypeError('as is a type with the method decode, such as json of this package');
  const { prevKvs } = await etcd.delete(key, { ...options, prevKv: true });
  return prevKvs[0]?.value;
}
