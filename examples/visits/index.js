// A Worker that counts the visits of each page in the cluster. It calls the cluster's Worker by a
// service binding, without using the internet.

import { connect } from 'kvorum/client';

/** @typedef {{ KVORUM: { fetch: typeof fetch }, TOKEN?: string }} Env */

export default {
  /**
   * @param {Request} request
   * @param {Env} env
   */
  async fetch(request, env) {
    // The host name is not resolved, because the binding determines the destination.
    const etcd = connect('https://kvorum', {
      token: env.TOKEN,
      fetch: (/** @type {Parameters<typeof fetch>} */ ...args) => env.KVORUM.fetch(...args),
    });
    const key = `visits${new URL(request.url).pathname}`;
    try {
      return Response.json({ visits: await etcd.increment(key) });
    } catch (error) {
      // The increment may have been applied, so a retry could count the visit twice.
      console.error(error);
      return Response.json({ error: 'the visit may not have been counted' }, { status: 503 });
    }
  },
};
