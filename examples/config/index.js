// A Worker that serves a configuration to pages: all keys below `config/` as one JSON object.
// Anybody can read it, so it must not contain secrets.
//
//   const config = await (await fetch('https://config.example/')).json();

import { connect } from 'kvorum/client';

/** @typedef {{ KVORUM: { fetch: typeof fetch }, TOKEN?: string }} Env */

// How long the configuration is cached. Each request that finds it expired reads the cluster.
const CACHE_MS = 5000;
const HEADERS = {
  'Content-Type': 'application/json',
  // Pages of all sites may read it, and cache it for this many seconds.
  'Access-Control-Allow-Origin': '*',
  'Cache-Control': 'public, max-age=5',
};

let cached = { text: '', at: -Infinity };

/** @param {Env} env */
async function read(env) {
  const etcd = connect('https://kvorum', {
    token: env.TOKEN,
    fetch: (/** @type {Parameters<typeof fetch>} */ ...args) => env.KVORUM.fetch(...args),
  });
  const { kvs } = await etcd.namespace('config/').get('', { prefix: true });
  const entries = kvs.flatMap((kv) => {
    try {
      return [[kv.key, kv.value]];
    } catch (error) {
      // A key or a value that is not text has no form in JSON. The others are still served.
      console.error(error);
      return [];
    }
  });
  return JSON.stringify(Object.fromEntries(entries));
}

export default {
  /**
   * @param {Request} _request
   * @param {Env} env
   */
  async fetch(_request, env) {
    try {
      if (Date.now() - cached.at > CACHE_MS) cached = { text: await read(env), at: Date.now() };
      return new Response(cached.text, { headers: HEADERS });
    } catch (error) {
      console.error(error);
      const headers = { ...HEADERS, 'Cache-Control': 'no-store' };
      return Response.json({ error: 'the configuration cannot be read' }, { status: 503, headers });
    }
  },
};
