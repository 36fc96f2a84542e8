// The Worker that room.test.mjs measures: a store, and a plain object that stores and broadcasts each change.

/* global WebSocketPair */

import { serveApi } from 'kvorum/cloudflare';

import worker, { Plain as Table, Store as Counted } from './counting-worker.js';

let messages = 0;

export class Store extends Counted {
  webSocketMessage(socket, message) {
    messages += 1;
    return super.webSocketMessage(socket, message);
  }
}

export class Plain extends Table {
  fetch() {
    const { 0: theirs, 1: ours } = new WebSocketPair();
    this.ctx.acceptWebSocket(ours);
    return new Response(null, { status: 101, webSocket: theirs });
  }

  webSocketMessage(_, message) {
    messages += 1;
    this.put([JSON.parse(message)]);
    for (const socket of this.ctx.getWebSockets()) socket.send(message);
  }

  webSocketClose() {}
}

export default {
  fetch(request, env) {
    const [, route] = new URL(request.url).pathname.split('/');
    if (route === 'store')
      return serveApi(request, env.STORES, { store: 'room', access: 'write', socket: true });
    if (route === 'plain') return env.PLAIN.getByName('room').fetch(request);
    return route === 'messages' ? Response.json(messages) : worker.fetch(request, env);
  },
};
