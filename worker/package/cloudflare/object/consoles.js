// The page as a console of this cluster: a relay within the object, at which its member is, and where
// pages come by their sockets.
//
//   page ═ socket ═ Relay (wasm) ═ MemberPort ═ Host ═ Member (wasm)

import { CloseCode } from '../../generated/constants.js';
import { instantiate } from '../../generated/kvorum_tabs.js';
import module from '../../generated/kvorum_tabs_bg.wasm';

// The member's place at the relay; pages have the numbers behind it.
const MEMBER = 1;
// The most bytes that may wait for a page: more than its largest answer, which comes in pieces.
const WAITING_BYTES = 40 * 1024 * 1024;
// A larger frame is not copied into the modules: a member takes no request of half this size.
const FRAME_BYTES = 4 * 1024 * 1024;
const GOING_AWAY = 1001;
// By these empty texts a page tells a quiet socket from a dead one.
const KEEPALIVE_MS = 2000;

export class Consoles {
  #relay;
  #member;
  #sockets = new Map(); // of pages, by number
  #expiries = new WeakMap(); // of the tokens of sockets
  #last = MEMBER;
  #keepalive = 0; // the timer, while there are pages
  #whenEmpty;

  // With `whenEmpty` the relay ends when its last page has left, and calls that.
  static async open(host, page, whenEmpty) {
    return new Consoles(await instantiate(module), host, page, whenEmpty);
  }

  constructor({ Tabs }, host, page, whenEmpty) {
    this.#whenEmpty = whenEmpty;
    this.#relay = new Tabs(page, {
      send: (conn, frame) => {
        if (this.#dropIfExpired(conn)) return;
        const socket = this.#sockets.get(conn);
        if (conn === MEMBER) this.#member.hear(frame);
        else if (socket?.bufferedAmount > WAITING_BYTES) this.#drop(conn, socket);
        else socket?.send(frame);
      },
      close: (conn, code, reason) => {
        // Newer compatibility dates refuse a reason of more than 123 bytes.
        this.#sockets.get(conn)?.close(code, reason.replace(/[^ -~]/g, '?').slice(0, 100));
        this.#sockets.delete(conn);
      },
    });
    this.#relay.opened(MEMBER, '');
    this.#member = new MemberPort((frame) => this.#relay.frame(MEMBER, frame));
    host.addRelay(this.#member);
  }

  #keepAlive() {
    this.#sockets.forEach((socket) => socket.send(''));
    if (this.#sockets.size > 0) return;
    clearInterval(this.#keepalive);
    this.#keepalive = 0;
    if (!this.#whenEmpty) return;
    this.#member.dispatchEvent(new Event('close'));
    this.#whenEmpty();
  }

  #dropIfExpired(conn) {
    const socket = this.#sockets.get(conn);
    const isExpired = Date.now() >= this.#expiries.get(socket);
    if (isExpired) this.#drop(conn, socket, GOING_AWAY, 'the token has expired');
    return isExpired;
  }

  // The relay is busy while it sends.
  #drop(conn, socket, code = CloseCode.Slow, reason = 'the web UI reads too slowly') {
    socket.close(code, reason);
    this.#sockets.delete(conn);
    queueMicrotask(() => this.#relay.closed(conn));
  }

  // Ends the sockets of all pages.
  dismiss() {
    for (const [conn, socket] of this.#sockets) this.#drop(conn, socket, GOING_AWAY, 'the member stops');
  }

  close() {
    this.dismiss();
    clearInterval(this.#keepalive);
  }

  // A page asks for a socket. It ends at `expires`, if the page's token does.
  accept({ headers }, expires = Infinity) {
    this.#keepalive ||= setInterval(() => this.#keepAlive(), KEEPALIVE_MS);
    if (headers.get('Upgrade') !== 'websocket') return new Response('a socket\n', { status: 426 });
    const [theirs, ours] = Object.values(new WebSocketPair());
    this.#last += 1;
    const conn = this.#last;
    ours.binaryType = 'arraybuffer';
    ours.accept();
    this.#sockets.set(conn, ours);
    this.#relay.consoleOpened(conn);
    ours.addEventListener('message', ({ data }) => {
      if (!(data instanceof ArrayBuffer) || this.#dropIfExpired(conn) || !this.#sockets.has(conn)) return;
      if (data.byteLength <= FRAME_BYTES) this.#relay.frame(conn, new Uint8Array(data));
      else this.#drop(conn, ours, CloseCode.TooLarge, `a frame of more than ${FRAME_BYTES} bytes`);
    });
    const end = () => {
      if (!this.#sockets.delete(conn)) return;
      this.#relay.closed(conn);
      // Older compatibility dates leave it to the object to answer a close.
      if (ours.readyState === WebSocket.CLOSING) ours.close(1000);
    };
    if (expires < Infinity) this.#expiries.set(ours, expires);
    ours.addEventListener('close', end);
    ours.addEventListener('error', end);
    return new Response(null, { status: 101, webSocket: theirs });
  }
}

// The member's end of its link to the relay, in the form of a port. Both are busy while they speak.
export class MemberPort extends EventTarget {
  onmessage;
  #tell;

  constructor(tell) {
    super();
    this.#tell = tell;
  }

  hear(frame) {
    queueMicrotask(() => this.onmessage?.({ data: frame }));
  }

  postMessage(frame) {
    if (frame) queueMicrotask(() => this.#tell(frame));
  }

  close() {}
}
