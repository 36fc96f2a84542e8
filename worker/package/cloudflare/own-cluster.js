// `kvorum/cloudflare/cluster`: the cluster, and a client for the Worker that has it. The project of
// worker/cloudflare has only the cluster.

import * as platform from 'cloudflare:workers';

import { taking } from '../client/arguments.js';
import { connect } from '../client/connect.js';
import { LOGIN } from '../client/known-options.js';
import { checkOptions } from '../client/options.js';
import { usePlatform } from '../client/worker-requests.js';
import worker from './cluster/index.js';

export * from './cluster/index.js';
export default worker;

/** @type {typeof import('./cluster/index.js').client} */
export const client = /* @__PURE__ */ taking('client', 2, (env, options = {}) => {
  usePlatform(platform);
  const { user, password } = checkOptions('client', options, LOGIN);
  const fetch = (/** @type {any} */ url, /** @type {any} */ init) =>
    worker.fetch(new Request(url, init), env);
  return /** @type {any} */ (
    connect('https://cluster', { user, password, token: env.TOKEN || undefined, fetch })
  );
});
