// The members of a cluster, and how they reach each other: by a socket between two objects, which
// the one with the smaller name opens. To ask an object for anything starts it; so the other one
// asks, too.

import { PeerSocket, dial } from './peer-socket.js';
import { isFromRemoved } from './removal.js';
import { admitsGuests, listOf, objects } from './variables.js';

export const PEER_PATH = '/peer';
// Where a member attaches to the relay of another object: see entrance.js.
export const ATTACH_PATH = '/attach';

const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 2500;

// Whether members meet at a relay, and need no sockets to each other.
export const meetElsewhere = (env) => Boolean(env.RELAY || env.JOIN);

// Asks a member, which learns its name by that.
export function ask(env, name, request, init) {
  const named = new Request(request, init);
  named.headers.set('Kvorum-Member', name);
  return stubOf(env, name).fetch(named);
}

export function stubOf(env, name) {
  // Where an object is, is decided when it is first asked for.
  const locationHint = listOf(env.LOCATIONS)[objects(env).indexOf(name)];
  return env.MEMBER.get(env.MEMBER.idFromName(name), { locationHint });
}

export class Links {
  #env;
  #name;
  #host;

  constructor(env, name, host) {
    this.#env = env;
    this.#name = name;
    this.#host = host;
    for (const peer of objects(env).filter((other) => other !== name)) {
      this.#meet(peer, PAUSE_MIN_MS);
      if (admitsGuests(env)) this.#meet(peer, PAUSE_MIN_MS, ATTACH_PATH);
    }
  }

  // A peer asks for a socket, or only that this member runs.
  accept({ headers }) {
    if (!headers.has('Upgrade')) return new Response();
    const [theirs, ours] = Object.values(new WebSocketPair());
    this.#add(headers.get('Kvorum-Peer'), new PeerSocket(ours));
    return new Response(null, { status: 101, webSocket: theirs });
  }

  async #meet(peer, pause, path = PEER_PATH) {
    if (!this.#host.runs) return;
    try {
      const headers = { 'Kvorum-Peer': this.#name };
      // Nobody calls an object that is not listed, and it may have missed its removal.
      const listed = objects(this.#env);
      const opens = listed.includes(peer) && (this.#name < peer || !listed.includes(this.#name));
      if (path === ATTACH_PATH || (!meetElsewhere(this.#env) && opens)) headers.Upgrade = 'websocket';
      const response = await dial((signal) => ask(this.#env, peer, `https://member${path}`, { headers, signal }));
      if (response.webSocket) {
        this.#add(peer, new PeerSocket(response.webSocket), path);
        return;
      }
      await response.body?.cancel();
      if (isFromRemoved(response)) return;
      // A peer that has halted may start again, for example when its archive is back.
      if (!response.ok) this.#meetLater(peer, pause, path);
    } catch {
      // It has just ended, or cannot start now.
      this.#meetLater(peer, pause, path);
    }
  }

  #meetLater(peer, pause, path) {
    const next = Math.min(2 * pause, PAUSE_MAX_MS);
    setTimeout(() => this.#meet(peer, next, path), pause * (0.5 + Math.random()));
  }

  #add(peer, port, path) {
    port.addEventListener('close', () => this.#meetLater(peer, PAUSE_MIN_MS, path));
    if (path === ATTACH_PATH) this.#host.addRelay(port);
    else this.#host.addPeer(port);
  }
}
