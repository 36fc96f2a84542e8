// The members of a cluster, and how they reach each other: by a socket between two objects, which
// the one with the smaller name opens. To ask an object for anything starts it; so the other one
// asks, too.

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
    this.#add(headers.get('Kvorum-Peer'), ours);
    return new Response(null, { status: 101, webSocket: theirs });
  }

  async #meet(peer, pause, path = PEER_PATH) {
    if (!this.#host.runs) return;
    try {
      const headers = { 'Kvorum-Peer': this.#name };
      if (path === ATTACH_PATH || (!meetElsewhere(this.#env) && this.#name < peer)) headers.Upgrade = 'websocket';
      const response = await ask(this.#env, peer, `https://member${path}`, { headers });
      if (response.webSocket) {
        this.#add(peer, response.webSocket, path);
        return;
      }
      await response.body?.cancel();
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

  #add(peer, socket, path) {
    socket.binaryType = 'arraybuffer';
    socket.accept();
    const port = new Port(socket);
    port.addEventListener('close', () => this.#meetLater(peer, PAUSE_MIN_MS, path));
    if (path === ATTACH_PATH) this.#host.addRelay(port);
    else this.#host.addPeer(port);
  }
}

// A socket in the form of a port, by which members in one process are linked.
class Port extends EventTarget {
  onmessage;
  #socket;

  constructor(socket) {
    super();
    this.#socket = socket;
    socket.addEventListener('message', ({ data }) => {
      if (data instanceof ArrayBuffer) this.onmessage({ data: new Uint8Array(data) });
    });
    const end = () => {
      if (!this.#socket) return;
      this.#socket = null;
      this.dispatchEvent(new Event('close'));
    };
    socket.addEventListener('close', end);
    socket.addEventListener('error', end);
  }

  // Bytes that are not written yet.
  get bufferedAmount() {
    return this.#socket?.bufferedAmount ?? 0;
  }

  // Nothing says that it ends, and so does the socket.
  postMessage(frame) {
    if (frame) this.#socket?.send(frame);
  }

  close() {
    this.#socket?.close(1000);
  }
}
