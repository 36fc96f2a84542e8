// A shared board with a store for each room. The Worker signs tokens, and pages then read and write
// their room's store directly. The store checks what they write, and reacts to it.

import { Store, ownStore, serveApi, signToken } from 'kvorum/cloudflare';

const ROOM = /^[\w-]{1,64}$/;
const TOKEN_SECONDS = 60 * 60;
const LIMITS = { writesPerSecond: 60 };
const CARD = /^board\/cards\/(todo|doing|done)\/[\w-]{1,64}$/;
const NOTE = /^board\/notes\/[\w-]{1,64}\/(text|place)$/;
const PERSON = /^board\/people\/[\w-]{1,64}$/;
const CARD_CHARACTERS = 280;
/** @type {Record<string, string>} */
const COLUMNS = { todo: 'To do', doing: 'Doing', done: 'Done' };

/**
 * The rule. It returns true, or else refuses the write; a text is the reason that the page shows.
 *
 * @param {{ key: string, value?: string, expires: boolean }} write a deletion has no value
 */
function allow({ key, value, expires }) {
  if (value === undefined) return true;
  if (PERSON.test(key)) return value === '' && expires;
  if (value.length > CARD_CHARACTERS) return `a text has at most ${CARD_CHARACTERS} characters`;
  return (CARD.test(key) || NOTE.test(key)) && !expires;
}

export class Room extends Store {
  options() {
    return { allow, on: { 'board/cards/': this.#announce } };
  }

  /**
   * The reaction. It writes the room's news, which pages can read, but not write.
   *
   * @param {{ key: string, value?: string }} change
   */
  #announce = async ({ key, value }) => {
    if (value === undefined) return;
    await ownStore(this).put('news', `“${value}” is in ${COLUMNS[key.split('/')[2]]}.`);
  };
}

export default {
  /**
   * @param {Request} request
   * @param {{ STORES: any, SECRET: string, TEAM_KEY?: string }} env
   */
  async fetch(request, env) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname.startsWith('/kv/'))
      return serveApi(request, env.STORES, { secret: env.SECRET, socket: true });
    if (pathname !== '/token') return new Response('Not Found', { status: 404 });

    // Everybody who has the team's key may write. Check your application's own login instead.
    if (!env.TEAM_KEY || request.headers.get('Authorization') !== `Bearer ${env.TEAM_KEY}`) {
      return new Response('This address lacks the team’s key, which follows its #.', {
        status: 403,
      });
    }
    const room = searchParams.get('room') ?? '';
    if (!ROOM.test(room)) {
      return new Response('The name of a room has up to 64 letters, digits and dashes.', {
        status: 400,
      });
    }
    const scope = {
      store: room,
      prefix: 'board/',
      readPrefix: 'news',
      // No other key begins with `news`.
      barePrefix: true,
      access: /** @type {const} */ ('write'),
      ttl: TOKEN_SECONDS,
      limits: LIMITS,
    };
    return new Response(await signToken(env.SECRET, scope), {
      headers: { 'Cache-Control': 'no-store' },
    });
  },
};
