// What all adapters begin with: a client, and a prefix of their own.

import { checkOptions, shown } from '../client/options.js';

/**
 * Checks the arguments of an adapter, and returns the namespace of its keys.
 *
 * @param {string} adapter
 * @param {import('../index.js').ExtendedClient} etcd
 * @param {{ prefix?: string }} options
 * @param {string} defaultPrefix
 * @param {string[]} [otherOptions]
 */
export function keysBelow(adapter, etcd, options, defaultPrefix, otherOptions = []) {
  if (typeof etcd?.increment !== 'function')
    throw new TypeError(`${adapter} takes a client: store(…), connect(…) or await open()`);
  checkOptions(adapter, options, ['prefix', ...otherOptions]);
  const { prefix = defaultPrefix } = options;
  if (typeof prefix !== 'string') throw new TypeError(`prefix is a text, and not ${shown(prefix)}`);
  return etcd.namespace(prefix);
}
