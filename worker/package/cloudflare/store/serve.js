// etcd's JSON API for a store. The Worker holds the HTTP connections that wait, and connects each to
// a WebSocket of the object, so that the object can hibernate.

/* global IdentityTransformStream, WebSocketPair */

import { toBytes } from '../../client/bytes.js';
import { CHANNEL, OFFER } from '../../client/protocol.js';
import { Code, EtcdError } from '../../client/error.js';
import { CHECKED_LATER, FLAG, OBJECT, TEXT, either } from '../../client/option-types.js';
import { checkOptions, shown } from '../../client/options.js';
import { sleep } from '../../client/pauses.js';
import { PRESENT } from '../../client/presence.js';
import { BEAT_MS, HEARTBEAT } from '../../client/pulse.js';
import { REAL_TIME } from '../../client/time.js';
import { ETCD_CLUSTER_VERSION, ETCD_VERSION } from '../../generated/constants.js';
import { JSON_TYPE, errorResponse, line, values } from '../../http/json.js';
import { REQUEST_BYTES, bearerToken, protocolToken } from '../../http/routes.js';
import {
  KEEP_ALIVE,
  OBSERVE,
  SNAPSHOT,
  WATCH,
  noChannel,
  readAll,
  refusal,
  tooLarge,
  waits,
} from './calls.js';
import { Remote, checkBinding, errorOf, hangUp } from './remote.js';
import { padded } from '../object/padding.js';
import { SCOPE_OPTIONS, admission } from './tokens.js';

/** @import { ApiOptions } from '../index.js' */

const API_PATH = /^.*\/v3(?:beta)?(\/.+)$|\/(health|version)$/;
const LASTING = /\/(watch|observe|lock|campaign)$/;
const CORS = {
  'Access-Control-Allow-Origin': '*',
  'Access-Control-Allow-Methods': 'POST, GET, OPTIONS',
  'Access-Control-Allow-Headers': 'accept, authorization, content-type, grpc-metadata-token',
  'Access-Control-Expose-Headers': `${HEARTBEAT}, ${OFFER}`,
  'Access-Control-Max-Age': '86400',
};
/** The default and the longest lifetime of a client's socket. */
const [SOCKET_SECONDS, SOCKET_SECONDS_MAX] = [15 * 60, 24 * 3600];
/** The most lease renewals in the body of one request. Each costs a call to the object. */
const RENEWALS_MAX = 32;
/** The answer of `version` in crates/etcd/recipes, for callers that name no store. */
const VERSION = {
  etcdserver: ETCD_VERSION,
  etcdcluster: ETCD_CLUSTER_VERSION,
  storage: ETCD_CLUSTER_VERSION,
};
/**
 * The buffered bytes above which a socket counts as full, and the interval at which it is then
 * polled. A WebSocket has no event for a drained buffer.
 */
const [WAITING_BYTES, DRAIN_POLL_MS] = [256 * 1024, 50];

/** @type {typeof import('../index.js').serveApi} */
export async function serveApi(request, stores, options) {
  checkBinding(stores);
  checkOptions('serveApi', options, {
    ...SCOPE_OPTIONS,
    secret: CHECKED_LATER,
    locationHint: TEXT,
    socket: either(FLAG, OBJECT),
  });
  const lifeMs = socketLifeMs(options.socket);
  const admit = admission(options);
  const hasTokens = 'secret' in options;
  const { headers } = request;
  const isSocket = headers.get('Upgrade')?.toLowerCase() === 'websocket';
  const socketToken = protocolToken(headers);
  const token = socketToken ?? bearerToken(headers.get('Authorization'));
  /** @type {Response} */
  let response;
  try {
    if (request.method === 'OPTIONS')
      return new Response(null, { status: 204, headers: hasTokens ? CORS : {} });
    // Clients ask for the version before they log in.
    if (!token && hasTokens && pathOf(request) === '/version')
      return Response.json(VERSION, { headers: CORS });
    const user = headers.get('Grpc-Metadata-Token') ?? (hasTokens ? undefined : token);
    const caller = { ...(await admit(request, token)), user };
    const path = pathOf(request);
    if (path === CHANNEL) {
      if (!lifeMs || !isSocket) throw noChannel();
      caller.hasChannel = true;
      caller.expires = Math.min(caller.expires ?? Infinity, Date.now() + lifeMs);
    }
    const remote = new Remote(stores, caller, options);
    response = await (isSocket ? connectSocket : answer)(request, remote, path);
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    if (!request.bodyUsed) await readAll(request.body, 0);
    response = isSocket ? refusingSocket(error) : refuse(error);
  }
  const { body, status, webSocket } = response;
  if (webSocket) {
    return new Response(null, {
      status,
      webSocket,
      headers: socketToken ? { 'Sec-WebSocket-Protocol': 'Bearer' } : {},
    });
  }
  // Disable compression, because it would buffer the lines of a stream, and the heartbeats of a
  // waiting call.
  const encoding = LASTING.test(new URL(request.url).pathname) && {
    'Content-Encoding': 'identity',
  };
  const heartbeat = response.headers.has(HEARTBEAT) && { [HEARTBEAT]: 'space' };
  return new Response(body, {
    status,
    headers: {
      ...JSON_TYPE,
      'Cache-Control': 'no-store',
      [OFFER]: lifeMs ? 'on' : 'off',
      ...encoding,
      ...heartbeat,
      ...(hasTokens && CORS),
    },
  });
}

/**
 * The life of a socket by the option `socket`; 0 if there is none.
 *
 * @param {ApiOptions['socket']} option
 */
function socketLifeMs(option = false) {
  if (typeof option === 'boolean') return option ? 1000 * SOCKET_SECONDS : 0;
  checkOptions('socket', option, { ttl: CHECKED_LATER });
  const { ttl = SOCKET_SECONDS } = option;
  if (typeof ttl === 'number' && ttl >= 1 && ttl <= SOCKET_SECONDS_MAX) return 1000 * ttl;
  throw new TypeError(
    `the ttl of a socket is 1 to ${SOCKET_SECONDS_MAX} seconds, and not ${shown(ttl)}`,
  );
}

/**
 * The path as etcd would get it.
 *
 * @param {Request} request
 */
function pathOf({ url }) {
  const [, call, probe] = new URL(url).pathname.match(API_PATH) ?? [];
  if (!call && !probe) throw new EtcdError(Code.NotFound, 'Not Found');
  return call ? `/v3${call}` : `/${probe}`;
}

/** @param {unknown} error */
export function refuse(error) {
  return errorResponse(refusal(error));
}

/**
 * Accepts a socket only to send an error and close it, because a page cannot read the response to a
 * refused upgrade.
 *
 * @param {EtcdError} error
 */
function refusingSocket(error) {
  const { 0: theirs, 1: ours } = new WebSocketPair();
  ours.accept();
  ours.send(line(refusal(error)).trimEnd());
  ours.close(1000);
  return new Response(null, { status: 101, webSocket: theirs });
}

/**
 * Connects a client's socket to the object. The connection is direct if the client acknowledges the
 * object's flow control markers, as gateway.js does. For other clients the Worker forwards the
 * messages, and acknowledges the markers itself.
 *
 * @param {Request} request
 * @param {Remote} remote
 * @param {string} path
 */
async function connectSocket(request, remote, path) {
  // Presence always needs a direct connection, because the Worker's own pings would keep a dead
  // client present.
  if ([PRESENT, CHANNEL].includes(path) || new URL(request.url).searchParams.has('acknowledges')) {
    const response = await remote.fetch(path, { Upgrade: 'websocket' });
    if (!response.webSocket) throw await errorOf(response);
    return response;
  }
  const { 0: theirs, 1: ours } = new WebSocketPair();
  ours.binaryType = 'arraybuffer';
  ours.accept();
  const isOpen = () => ours.readyState === WebSocket.OPEN;
  const end = () => {
    socket.end();
    hangUp(ours);
  };
  /** @type {Promise<void> | undefined} */
  let draining;
  const drain = async () => {
    do await sleep(DRAIN_POLL_MS, REAL_TIME);
    while (isOpen() && ours.bufferedAmount > WAITING_BYTES);
    draining = undefined;
  };
  let hasAnswered = false;
  const hear = (/** @type {string} */ text) => {
    if (isOpen()) ours.send(text);
    // After an error, or the answer to a call, the object closes its socket.
    hasAnswered = !text.startsWith('{"result"');
    if (ours.bufferedAmount > WAITING_BYTES) draining ??= drain();
    return draining;
  };
  const lost = (/** @type {EtcdError} */ error) => {
    if (!hasAnswered && isOpen()) ours.send(line(refusal(error)).trimEnd());
    end();
  };
  const socket = remote.listen(path, '', { hear, lost });
  ours.addEventListener('message', ({ data }) =>
    socket.say(typeof data === 'string' ? data : new TextDecoder().decode(data)),
  );
  ours.addEventListener('close', end);
  ours.addEventListener('error', end);
  return new Response(null, { status: 101, webSocket: theirs });
}

/** @param {Request} request @param {Remote} remote @param {string} path */
async function answer(request, remote, path) {
  if (path.startsWith('/v3') && request.method !== 'POST')
    throw new EtcdError(Code.Unimplemented, 'Method Not Allowed');
  const body = await (await readAll(request.body, REQUEST_BYTES))?.text();
  if (body === undefined) throw tooLarge();
  if (path === SNAPSHOT) return remote.fetch(path);
  if (path === WATCH || path === OBSERVE) return stream(remote, path, body, request.signal);
  if (waits(path)) return padded((signal) => wait(remote, path, body, signal), request.signal);
  const call = async (/** @type {string} */ message) => {
    const answered = await remote.call('kvorumCall', [path, message]);
    if (answered.code !== 0) throw new EtcdError(answered.code, answered.text);
    return answered;
  };
  if (path !== KEEP_ALIVE) return new Response((await call(body)).text);
  const renewals = [...values(body)];
  if (renewals.length > RENEWALS_MAX)
    throw new EtcdError(Code.ResourceExhausted, `a body has at most ${RENEWALS_MAX} renewals`);
  return new Response((await Promise.all(renewals.map(call))).map(line).join(''));
}

/**
 * Responds with a line for each message of the socket, and with a space as a periodic heartbeat.
 * The heartbeats show the client that the connection is alive, and let the runtime detect that the
 * client has gone.
 *
 * @param {Remote} remote
 * @param {string} path
 * @param {string} body
 * @param {AbortSignal} signal
 */
function stream(remote, path, body, signal) {
  // A `TransformStream` has no backpressure before the compatibility date 2024-12-16.
  const { readable, writable } = new IdentityTransformStream();
  const writer = writable.getWriter();
  const end = () => {
    REAL_TIME.clearTimeout(timer);
    socket.end();
  };
  const write = (/** @type {string} */ text) => writer.write(toBytes(text)).catch(end);
  const beat = () => {
    timer = REAL_TIME.setTimeout(beat, BEAT_MS);
    write(' ');
  };
  let timer = REAL_TIME.setTimeout(beat, BEAT_MS);
  const finish = (/** @type {string} */ text) => {
    end();
    write(text);
    writer.close().catch(() => {});
  };
  const socket = remote.listen(path, body.trim() || '{}', {
    hear: (text) => (text.startsWith('{"error"') ? finish(`${text}\n`) : write(`${text}\n`)),
    lost: (error) => finish(line(refusal(error))),
  });
  writer.closed.catch(end);
  signal.addEventListener('abort', end);
  return new Response(readable, { headers: { [HEARTBEAT]: 'space' } });
}

/**
 * Waits for a lock or an election, until the signal is aborted.
 *
 * @param {Remote} remote
 * @param {string} path
 * @param {string} body
 * @param {AbortSignal} signal
 * @returns {Promise<Response>}
 */
function wait(remote, path, body, signal) {
  return new Promise((respond) => {
    const finish = (/** @type {Response} */ response) => {
      socket.end();
      respond(response);
    };
    const lost = (/** @type {EtcdError} */ error) => finish(refuse(error));
    const hear = (/** @type {string} */ text) => {
      const { error } = JSON.parse(text);
      finish(error ? refuse(new EtcdError(error.code, error.message)) : new Response(text));
    };
    const socket = remote.listen(path, body.trim() || '{}', { hear, lost });
    const leave = () => lost(new EtcdError(Code.Canceled, 'context canceled'));
    if (signal.aborted) leave();
    signal.addEventListener('abort', leave);
  });
}
