// The host of the model of Kubernetes (web/kubernetes), while a lesson needs it. It gives the
// model its time and its sessions with etcd, and offers it to the terminal.

import { Drawing } from './kubernetes-drawing.js';
import { loadModule } from '../scripts/wasm.js';

/** The longest wait for a turn. */
const TURN_MS = 1000;
/** The time for which changes are collected before they are drawn. */
const DRAW_MS = 60;

/**
 * @typedef {object} Page
 * @property {HTMLElement} element the place of the drawing
 * @property {(port: MessagePort) => void} serve answers on a port as a member would
 * @property {(facts: string) => void} tell takes the facts for lessons, in JSON
 *
 * @typedef {object} Io what a command gets from the terminal
 * @property {(text: string) => void} print
 * @property {(text: string) => void} complain
 * @property {() => Promise<void>} interrupted
 */

class Host {
  #page;
  #module;
  #model;
  #drawing;
  /** @type {Map<number, MessagePort>} */
  #ports = new Map();
  /** @type {Map<number, {io: Io, resolve: (code: number) => void}>} */
  #commands = new Map();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #isDrawDue = false;
  #told = '';
  #hasStopped = false;

  /** @param {Page} page @param {any} module */
  constructor(page, module) {
    const [seed] = crypto.getRandomValues(new BigUint64Array(1));
    this.#page = page;
    this.#module = module;
    this.#model = new module.Model(now(), seed);
    this.#drawing = new Drawing(page.element, () => this.restartApiServer());
    this.#turn();
  }

  restartApiServer() {
    this.#model.restartApiServer(now());
    this.#turn();
  }

  /** @param {string[]} words */
  fileName(words) {
    return this.#module.Model.fileName(words);
  }

  /** @param {string[]} words @param {string} documents @param {Io} io */
  async run(words, documents, io) {
    const code = await new Promise((resolve) => {
      const command = this.#model.run(now(), words, documents);
      this.#commands.set(command, { io, resolve });
      this.#drawing.ask(words);
      io.interrupted().then(() => this.#commands.delete(command) && this.#model.interrupt(command));
      this.#turn();
    });
    // A task's check reads the facts next, and this command may have found the cache stale.
    this.#draw();
    return code;
  }

  stop() {
    this.#hasStopped = true;
    clearTimeout(this.#timer);
    for (const command of [...this.#commands.keys()])
      this.exit(command, '', 'The model has ended with its lesson.\n', 1);
    for (const session of [...this.#ports.keys()])
      this.send(session, this.#module.Model.endOfSession(), true);
    this.#model.free();
    this.#page.element.replaceChildren();
    this.#page.tell('[]');
  }

  /** Called by the model. @param {number} session @param {Uint8Array} body @param {boolean} isLast */
  send(session, body, isLast) {
    const port = this.#ports.get(session) ?? this.#connect(session);
    port.postMessage(body);
    if (!isLast) return;
    port.onmessage = null;
    port.close();
    this.#ports.delete(session);
  }

  /**
   * Called by the model.
   * @param {number} command @param {string} stdout @param {string} stderr @param {number} code
   */
  exit(command, stdout, stderr, code) {
    const { io, resolve } = this.#commands.get(command) ?? {};
    this.#commands.delete(command);
    if (stdout) io?.print(stdout);
    if (stderr) io?.complain(stderr);
    resolve?.(code);
  }

  /** @param {number} session */
  #connect(session) {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = ({ data }) => {
      this.#model.receive(now(), session, data);
      this.#turn();
    };
    this.#ports.set(session, port1);
    this.#page.serve(port2);
    return port1;
  }

  #turn() {
    if (this.#hasStopped) return;
    const wakeAt = this.#model.turn(now(), this);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#turn(), Math.min(wakeAt - now() + 1, TURN_MS));
    if (!this.#isDrawDue) setTimeout(() => this.#draw(), DRAW_MS);
    this.#isDrawDue = true;
  }

  #draw() {
    this.#isDrawDue = false;
    if (this.#hasStopped) return;
    const { facts, ...view } = JSON.parse(this.#model.view());
    this.#drawing.draw(view, this.#commands.size > 0);
    if (JSON.stringify(facts) !== this.#told) this.#page.tell((this.#told = JSON.stringify(facts)));
  }
}

/** The time since 1970. Unlike the date, it never steps back. */
const now = () => performance.timeOrigin + performance.now();

/** The model, from the moment in which it is asked for. @type {Promise<Host> | undefined} */
let running;

/** Starts the model. If it runs, restarts its API server: a lesson begins with a right cache. */
export async function start(/** @type {Page} */ page) {
  if (running) return (await running).restartApiServer();
  page.element.textContent = 'Loading the model of Kubernetes…';
  running = loadModule('controlPlane').then((module) => new Host(page, module));
  await running;
}

/** Stops the model. Its objects stay in etcd. */
export function stop() {
  running?.then(
    (host) => host.stop(),
    () => {},
  );
  running = undefined;
}

// The terminal's kubelet and lessons ask for this.
addEventListener('restart-api-server', () => running?.then((host) => host.restartApiServer()));

// The terminal asks the page what it has before each command: see web/terminal/src/model.rs.
document.addEventListener('describe', (event) => {
  const host = running;
  /** @type {CustomEvent} */ (event).detail.model = host && {
    fileName: async (/** @type {string[]} */ words) => (await host).fileName(words),
    run: async (/** @type {Parameters<Host['run']>} */ ...command) => (await host).run(...command),
  };
});
