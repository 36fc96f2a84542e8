// A socket between two objects, in the form of a port. The platform may withhold its close event, so a
// side that receives nothing sends a ping, and treats the link as lost if that gets no answer.

/// <reference path="../platform.d.ts" />

export const [PING, PONG] = ['ping', 'pong'];

const CHECK_MS = 1000;
/**
 * The silent checks before a ping: after a frame, and on an idle socket, where pings are all its
 * cost.
 */
const [BUSY_CHECKS, IDLE_CHECKS] = [2, 10];
/** The checks within which a ping is answered. */
const ANSWER_CHECKS = 4;
/** The longest silence on a socket that lives. */
export const SILENCE_MS = (IDLE_CHECKS + ANSWER_CHECKS) * CHECK_MS;
/** The platform repeats a request for this long. */
const DIAL_MS = 10_000;

/**
 * Makes a request that fails if it gets no response in time.
 *
 * @param {(signal: AbortSignal) => Promise<Response>} request
 */
export async function dial(request) {
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), DIAL_MS);
  return request(late.signal).finally(() => clearTimeout(timer));
}

export class PeerSocket extends EventTarget {
  /** @type {((message: { data: Uint8Array }) => void) | undefined} */
  onmessage;
  /**
   * The socket, until it has ended.
   *
   * @type {WebSocket | undefined}
   */
  #socket;
  #checksUntilPing = IDLE_CHECKS;
  /** @type {ReturnType<typeof setInterval> | undefined} */
  #timer;

  /** @param {WebSocket} socket */
  constructor(socket) {
    super();
    this.#socket = socket;
    socket.binaryType = 'arraybuffer';
    socket.accept();
    socket.addEventListener('message', ({ data }) => this.#receive(data));
    for (const end of ['close', 'error']) socket.addEventListener(end, () => this.close());
    this.#timer = setInterval(() => this.#check(), CHECK_MS);
  }

  get bufferedAmount() {
    return this.#socket?.bufferedAmount ?? 0;
  }

  /** @param {Uint8Array<ArrayBuffer> | string | null} message `null` announces the end of a port */
  postMessage(message) {
    try {
      if (message) this.#socket?.send(message);
    } catch {
      this.close();
    }
  }

  close() {
    const socket = this.#socket;
    if (!socket) return;
    this.#socket = undefined;
    clearInterval(this.#timer);
    try {
      socket.close(1000);
    } catch {
      // The socket is closed already.
    }
    // The host may be the caller.
    queueMicrotask(() => this.dispatchEvent(new Event('close')));
  }

  /** @param {unknown} data */
  #receive(data) {
    if (!this.#socket) return;
    const isFrame = data instanceof ArrayBuffer;
    this.#checksUntilPing = isFrame ? BUSY_CHECKS : IDLE_CHECKS;
    if (isFrame) this.onmessage?.({ data: new Uint8Array(data) });
    else if (data === PING) this.postMessage(PONG);
  }

  #check() {
    this.#checksUntilPing -= 1;
    if (this.#checksUntilPing === 0) this.postMessage(PING);
    else if (this.#checksUntilPing <= -ANSWER_CHECKS) this.close();
  }
}
