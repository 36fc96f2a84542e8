// `store()` for the entry point that runs only in Workers. It registers the platform's module in
// each call, and not on import, because bundlers drop a module that has only side effects.

import * as platform from 'cloudflare:workers';

import { usePlatform } from '../../client/worker-requests.js';
import { store as portableStore } from './client.js';

/** @type {typeof portableStore} */
export function store(...args) {
  usePlatform(platform);
  return portableStore(...args);
}
