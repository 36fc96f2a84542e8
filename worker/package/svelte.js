// A Svelte store with the current key-value pairs of a key or range: see live.js.

import { NO_KEYS } from './client/live.js';

/** @import { Client, Data, LiveOptions } from './index.js' */

/**
 * @param {Client | null | undefined} etcd
 * @param {Data} key
 * @param {LiveOptions<any, any>} [options]
 */
export function live(etcd, key, options = {}) {
  const keys = etcd?.live(key, options);
  const current = () => (keys ? (keys.value ?? (options.initial && NO_KEYS)) : options.initial);
  return {
    /** @param {(kvs: any) => void} run */
    subscribe(run) {
      // A store must call a new subscriber synchronously. In server-side rendering this is the only
      // call, because rendering ends before the first read.
      run(current());
      return keys ? keys.subscribe(run, undefined, () => run(current())) : () => {};
    },
  };
}
