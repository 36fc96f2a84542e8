// Runs in a Worker, and does to it what Cloudflare does and workerd does not: calls to an object are
// repeated after a pause, refused as overloaded or lost, and a socket ends without a close event.

/** The platform repeats a call after a random pause of up to 500 ms, which doubles each time. */
const FIRST_PAUSE_MS = 500;

const platformError = (message, fields) => Object.assign(new Error(message), fields);
export const overloadError = () =>
  platformError('Durable Object is overloaded. Requests queued for too long.', {
    overloaded: true,
  });
const spendingError = () => new Error("Exceeded the account's spending cap for Durable Objects.");
const lostError = () => platformError('Network connection lost.', { retryable: true });

/**
 * Wraps the binding of a class of objects. `fateOf(method, args)` decides about each call:
 *
 * - nothing: it is delivered
 * - `{ repeated: share }`: it misses its object, and is repeated after that share of the longest pause
 * - `'overloaded'`, `'capped'`, `'lost'`: it fails, and never arrives
 * - `'unanswered'`: it arrives, and then fails
 * - `'hung'`: it neither arrives nor fails
 */
export function unreliable(binding, fateOf) {
  const call = async (id, stub, method, args) => {
    // The stub of another request is refused before anything is sent.
    if (!stub.belongsHere()) return stub.real[method](...args);
    const fate = fateOf(method, args);
    if (fate === 'overloaded') throw overloadError();
    if (fate === 'capped') throw spendingError();
    if (fate === 'lost') throw lostError();
    if (fate === 'hung') await new Promise((resolve) => setTimeout(resolve, 3_600_000));
    if (fate?.repeated !== undefined) {
      await new Promise((resolve) => setTimeout(resolve, fate.repeated * FIRST_PAUSE_MS));
      return binding.get(id)[method](...args);
    }
    const answer = await stub.real[method](...args);
    if (fate === 'unanswered') throw lostError();
    return answer;
  };
  return {
    idFromName: (name) => binding.idFromName(name),
    get(id, options) {
      const stub = { real: binding.get(id, options), belongsHere: ownership() };
      const get =
        (_, method) =>
        (...args) =>
          call(id, stub, method, args);
      return new Proxy({}, { get });
    },
  };
}

/** Returns a function that says whether it runs in the request or the object that runs now. */
function ownership(socket = new globalThis.WebSocketPair()[0]) {
  return () => {
    try {
      return socket.readyState !== undefined;
    } catch {
      return false;
    }
  };
}

/** Watches the isolate's sockets. Returns a function that silences those of the current object. */
export function silencer() {
  const accepted = new Set();
  const silent = new WeakSet();
  const { accept, addEventListener, close, send } = WebSocket.prototype;
  const unlessSilent = (method) =>
    function (...args) {
      if (!silent.has(this)) method.apply(this, args);
    };
  Object.assign(WebSocket.prototype, { close: unlessSilent(close), send: unlessSilent(send) });
  WebSocket.prototype.accept = function () {
    accepted.add(this);
    accept.call(this);
  };
  WebSocket.prototype.addEventListener = function (type, listener) {
    addEventListener.call(this, type, unlessSilent(listener).bind(this));
  };
  return () => {
    for (const socket of accepted) if (ownership(socket)()) silent.add(socket);
  };
}
