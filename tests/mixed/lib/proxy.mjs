// The TCP proxy by which one member reaches the network, and which can cut it off from its peers.
//
//   member ──► proxy ──┬─ may be cut ──► the shared hub ◄──► its peers
//                      └───────────────► its own hub ◄────── its clients
//
// A hub passes the requests of clients to the leader if it can. So a member without a gRPC port
// also connects to a hub of its own, where no other member can answer in its place.

import { once } from 'node:events';
import { connect, createServer } from 'node:net';

const DIAL = 'this.#add(Relay, url);';

/** The edit of `host.js` that makes a member dial its relay a second time, for its own hub. */
export const SECOND_LINK = [
  DIAL,
  `{ ${DIAL} this.#add(Relay, url.replace(/(\\?.*)?$/, '?own')); }`,
];

export class MemberProxy {
  #server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  #sockets = new Set();
  /** The connections to the shared hub, as pairs of sockets. */
  #toPeers = new Set();
  #cut = null;
  #ports;

  /** `ports` has those of both hubs: `{ shared, own }`. */
  static async start(ports) {
    const proxy = new MemberProxy();
    proxy.#ports = ports;
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    proxy.url = `http://127.0.0.1:${proxy.#server.address().port}`;
    return proxy;
  }

  /**
   * Cuts the member off. With `reset`, its connections break, and both ends notice at once. With
   * `stall`, nobody is told, and the bytes arrive after `heal`.
   */
  cut(how) {
    this.#cut = how;
    for (const pair of this.#toPeers) this.#apply(pair);
  }

  heal() {
    this.cut(null);
  }

  end() {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(member) {
    this.#track(member).once('data', (head) => {
      member.pause().unshift(head);
      const isOwn = head.toString('latin1').startsWith('GET /relay?own');
      const port = isOwn ? this.#ports.own : this.#ports.shared;
      const pair = [member, this.#track(connect({ port, host: '127.0.0.1', noDelay: true }))];
      pair.forEach((socket, n) =>
        socket.on('close', () => {
          this.#toPeers.delete(pair);
          pair[1 - n].destroy();
        }),
      );
      if (!isOwn) this.#toPeers.add(pair);
      this.#apply(pair, isOwn ? null : this.#cut);
    });
  }

  #apply(pair, cut = this.#cut) {
    pair.forEach((socket, n) => {
      socket.unpipe();
      if (cut === 'reset') socket.destroy();
      else if (!cut) socket.pipe(pair[1 - n]);
    });
  }

  #track(socket) {
    this.#sockets.add(socket);
    return socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket));
  }
}
