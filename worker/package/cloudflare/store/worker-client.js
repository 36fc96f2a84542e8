// `store()` for the entry that runs only in Workers. It passes the platform's module on at each call,
// because bundlers drop a module that has only side effects.

import * as platform from 'cloudflare:workers';

import { usePlatform } from '../../client/worker-requests.js';
import { store as portableStore } from './client.js';

/** @type {typeof portableStore} */
export function store(...args) {
  usePlatform(platform);
  return portableStore(...args);
}
