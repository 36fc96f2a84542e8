// A shared board with a store for each room. The Worker only signs tokens: pages then read and
// write their room's store directly.

// @ts-ignore The types come with the package, which is not installed in the repository.
import { serveApi, signToken } from 'kvorum/cloudflare';

// @ts-ignore As above.
export { Store } from 'kvorum/cloudflare';

const ROOM = /^[\w-]{1,64}$/;
const TOKEN_SECONDS = 60 * 60;
/** A card has 280 characters, of up to three bytes each. */
const LIMITS = { valueBytes: 840, writesPerSecond: 20 };

export default {
  /**
   * @param {Request} request
   * @param {{ STORES: any, SECRET: string }} env
   */
  async fetch(request, env) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname.startsWith('/kv/')) return serveApi(request, env.STORES, { secret: env.SECRET });
    if (pathname !== '/token') return new Response('Not Found', { status: 404 });

    const room = searchParams.get('room') ?? '';
    if (!ROOM.test(room)) {
      return new Response('The name of a room has up to 64 letters, digits and dashes.', {
        status: 400,
      });
    }
    // Everybody who knows a room's name may write. Check your own login here.
    const scope = {
      store: room,
      prefix: 'board/',
      access: /** @type {const} */ ('write'),
      ttl: TOKEN_SECONDS,
      limits: LIMITS,
    };
    return new Response(await signToken(env.SECRET, scope), {
      headers: { 'Cache-Control': 'no-store' },
    });
  },
};
