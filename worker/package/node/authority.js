// Accepts any `:authority` in HTTP/2, as etcd does.
//
// Some gRPC clients send a list of members in place of a host name, and Node resets such streams.
// Node also reads a socket without showing its bytes to JavaScript. So a connection waits here for
// its first request. If Node accepts that one, it gets the socket itself, and nothing is looked at
// again. Otherwise it gets a stream in which the value is replaced in all requests.
//
// Most gRPC clients send no request before the server's `SETTINGS`. They get an extra such frame,
// whose acknowledgement Node must not see.

/// <reference types="node" />

import { Duplex } from 'node:stream';
import { URL } from 'node:url';

import { Rewriter } from './frames.js';
import { NODE_TIMERS } from './timers.js';

/** @import { Socket } from 'node:net' */

/**
 * The longest wait for the first request: only Node answers the client's pings and settings. After
 * it, the connection is served by the rewriting stream, which suits all requests.
 */
const WAIT_MS = 1000;
/** The most bytes that are held back during that wait. */
const HELD_BYTES = 256 * 1024;

/**
 * Calls `serve` with the connection for Node's HTTP/2 server.
 *
 * @param {Socket} socket a paused socket, with all its bytes unread
 * @param {(connection: Duplex) => void} serve
 */
export function admit(socket, serve) {
  const rewriter = new Rewriter();
  /** @type {Buffer[]} */
  const held = [];
  let hasGreeted = false;
  const timer = NODE_TIMERS.setTimeout(() => handOver(false), WAIT_MS).unref();
  const cancel = () => NODE_TIMERS.clearTimeout(timer);

  /** @param {boolean} isOrdinary */
  function handOver(isOrdinary) {
    cancel();
    socket.pause().off('data', onData).off('close', cancel);
    if (socket.destroyed) return;
    if (isOrdinary) socket.unshift(Buffer.concat([...held, rewriter.rest]));
    serve(isOrdinary ? socket : rewriting(socket, rewriter, Buffer.concat(held)));
  }

  /** @param {Buffer} bytes */
  function onData(bytes) {
    held.push(rewriter.push(bytes));
    if (rewriter.isBroken) handOver(true);
    else if (rewriter.hasReplaced || socket.bytesRead > HELD_BYTES) handOver(false);
    else if (rewriter.hasRequest && !rewriter.awaitsAck) handOver(true);
    else if (!hasGreeted) socket.write(rewriter.greet());
    hasGreeted = true;
  }

  socket.on('close', cancel).on('data', onData).resume();
}

/**
 * Whether a request's `:authority` or `Host` is an address, and not a list or a replaced value.
 *
 * @param {string | undefined} authority
 */
export function isAddress(authority) {
  return authority !== undefined && URL.canParse(`http://${authority}`);
}

/**
 * The socket as a stream whose bytes pass through the rewriter.
 *
 * @param {Socket} socket
 * @param {Rewriter} rewriter
 * @param {Buffer} first the output of the rewriter so far
 */
function rewriting(socket, rewriter, first) {
  const stream = new Duplex({
    read: () => socket.resume(),
    writev(writes, done) {
      socket.write(Buffer.concat(writes.map(({ chunk }) => chunk)), done);
    },
    final: (done) => socket.end(done),
    destroy(error, done) {
      socket.destroy();
      done(error);
    },
  });
  stream.on('error', () => {}).push(first);
  socket.on('data', (bytes) => stream.push(rewriter.push(bytes)) || socket.pause());
  socket.on('end', () => stream.push(null));
  socket.on('close', () => stream.destroy());
  return stream;
}
