// The Worker serves the cluster, and invites those who know the team's key.

import cluster, { invite } from 'kvorum/cloudflare/cluster';
export { Member } from 'kvorum/cloudflare/cluster';

export default {
  /**
   * @param {Request} request
   * @param {import('kvorum/cloudflare/cluster').Env & { TEAM_KEY?: string }} env
   */
  async fetch(request, env) {
    if (new URL(request.url).pathname !== '/invitation') return cluster.fetch(request, env);
    // Take the user from your application's own login instead.
    const { user, key } = (await request.json().catch(() => null)) ?? {};
    if (!env.TEAM_KEY || key !== env.TEAM_KEY) return new Response('wrong key', { status: 403 });
    return invite(request, env, { user }).then(
      (link) => new Response(link),
      (error) => new Response(error.message, { status: 503 }),
    );
  },
};
