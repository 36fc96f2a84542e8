// Clients of stores in this process, as a page or as Node has them, and the Worker for their tests.

import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { Stores, WebSocket } from './stores.mjs';

const source = (name) => readFile(new URL(`../stores/${name}`, import.meta.url), 'utf8');

/** Starts `Stores` with clients-worker.js. */
export async function startForClients(stage, options) {
  const files = { 'store-worker.js': await source('store-worker.js') };
  // The Worker looks into modules that the package does not export.
  const main = await source('clients-worker.js');
  const installed = main.replaceAll('../../worker/package/', './node_modules/kvorum/');
  return Stores.start(stage, { main: installed, files, ...options });
}

/** Lets `connect()` use sockets as in a page, until the scene ends. Returns the sockets that it opens. */
export function actAsPage(stage) {
  const sockets = [];
  const before = { document: globalThis.document, WebSocket: globalThis.WebSocket };
  globalThis.document = {};
  globalThis.WebSocket = class extends WebSocket {
    heard = [];
    sent = [];

    constructor(...args) {
      super(...args);
      this.on('message', (data) => this.heard.push(String(data))).on('error', () => {});
      sockets.push(this);
    }

    send(text) {
      this.sent.push(text);
      super.send(text);
    }
  };
  stage.ends({
    end() {
      Object.assign(globalThis, before);
      for (const socket of sockets) socket.terminate();
    },
  });
  return sockets;
}

/**
 * Stops the pulses of `stores.kvorum`. The function that this returns lets each beat once, an hour
 * late as in a frozen tab, and returns their number.
 */
export async function manualBeats({ project }) {
  const load = (name) =>
    import(pathToFileURL(join(project.dir, 'node_modules/kvorum/joined/client', name)));
  const [{ useTimers }, { BEAT_MS }] = await Promise.all([load('time.js'), load('pulse.js')]);
  const beats = new Set();
  let lateMs = 0;
  useTimers({
    now: () => performance.now() + lateMs,
    setTimeout: (then, ms) => (ms === BEAT_MS ? beats.add(then) && then : setTimeout(then, ms)),
    clearTimeout: (timer) => beats.delete(timer) || clearTimeout(timer),
    setImmediate,
  });
  return () => {
    const due = [...beats];
    beats.clear();
    lateMs += 3_600_000;
    for (const beat of due) beat();
    return due.length;
  };
}

/** Returns a function that advances the clock of `stores.kvorum`, and returns its argument. */
export async function clientClock({ project }) {
  const time = pathToFileURL(join(project.dir, 'node_modules/kvorum/joined/client/time.js'));
  let aheadMs = 0;
  (await import(time)).useTimers({
    now: () => performance.now() + aheadMs,
    setTimeout,
    clearTimeout,
    setImmediate,
  });
  return (ms) => ((aheadMs += ms), ms);
}

/** A proxy for a local server. `silence` makes its present connections drop all that they get. */
export async function silencingProxy(stage, url) {
  const ends = [];
  const server = createServer((near) => {
    const far = connect(new URL(url).port, '127.0.0.1');
    for (const end of [near, far]) ends.push(end.on('error', () => {}));
    near.pipe(far).pipe(near);
  }).listen(0, '127.0.0.1');
  stage.ends({ end: () => server.close() && ends.forEach((end) => end.destroy()) });
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    silence: () => ends.forEach((end) => end.unpipe().resume()),
  };
}

/** A client that ends with the scene. */
export function connectTo(stage, { connect: connectClient }, url, options) {
  const etcd = connectClient(url, options);
  stage.others.unshift({ end: () => etcd.close() });
  return etcd;
}

/** The value of a watch's next event. */
export const nextValue = async (watch) => (await watch[Symbol.asyncIterator]().next()).value.value;
