// Who passes on what a hub and its members say to each other, by https: it notes all of it, changes
// some frames of private clusters, and says others twice.

import { connect } from 'node:net';
import { createServer } from 'node:tls';

const CHANGES_EACH = 40;
const REPEATS_EACH = 7;

/** `Frame::Sealed` in crates/member/api/src/frame.rs: field 13, behind the version. */
const SEALED = 0x6a;

export class BadProxy {
  heard = [];
  changed = 0;
  repeated = 0;
  #sealed = 0;
  #sockets = new Set();

  /** `port` is the hub's, `tls` has `cert` and `key`. */
  constructor(port, tls) {
    this.server = createServer(tls, (client) => {
      const hub = connect(port, '127.0.0.1');
      for (const socket of [client, hub]) {
        this.#sockets.add(socket);
        socket.on('error', () => {});
        socket.on('close', () => [client, hub].forEach((end) => end.destroy()));
      }
      client.pipe(hub);
      let frames = null; // once it is a WebSocket, what has come of the next frame
      hub.on('data', (bytes) => {
        this.heard.push(bytes);
        if (!frames && bytes.subarray(0, 12).toString() === 'HTTP/1.1 101') {
          // The first frames may come with the answer.
          const end = bytes.indexOf('\r\n\r\n') + 4;
          client.write(bytes.subarray(0, end));
          frames = Buffer.alloc(0);
          bytes = bytes.subarray(end);
        }
        if (frames) frames = this.#pass(Buffer.concat([frames, bytes]), client);
        else client.write(bytes);
      });
    });
  }

  /** Whether it has read a text that somebody has said. */
  hasRead(text) {
    return Buffer.concat(this.heard).includes(text);
  }

  #pass(bytes, client) {
    for (;;) {
      const short = bytes[1] & 0x7f;
      const head = { 126: 4, 127: 10 }[short] ?? 2;
      if (bytes.length < head) return bytes;
      const length = { 126: () => bytes.readUInt16BE(2), 127: () => Number(bytes.readBigUInt64BE(2)) };
      const end = head + (length[short]?.() ?? short);
      if (bytes.length < end) return bytes;
      const frame = Buffer.from(bytes.subarray(0, end));
      if (frame[head + 1] === SEALED) this.#spoil(frame, client);
      client.write(frame);
      bytes = bytes.subarray(end);
    }
  }

  #spoil(frame, client) {
    this.#sealed += 1;
    if (this.#sealed % CHANGES_EACH === 0) {
      frame[frame.length - 1] ^= 1;
      this.changed += 1;
    } else if (this.#sealed % REPEATS_EACH === 0) {
      client.write(frame);
      this.repeated += 1;
    }
  }

  end() {
    for (const socket of this.#sockets) socket.destroy();
    return new Promise((ended) => { this.server.close(ended); });
  }
}
