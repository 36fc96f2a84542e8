// Draws the model of Kubernetes beside etcd's members: the nodes with their pods, the control plane,
// and who has written what. web/kubernetes/src/view.rs makes what is drawn.

import { Traffic } from './kubernetes-traffic.js';

const href = new URL('kubernetes.css', import.meta.url);
document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href }));

/**
 * @typedef {{name: string, state: string, answers: boolean}} Pod
 * @typedef {{revision: number, type: string, key: string, by: string | null}} Change
 *
 * @typedef {object} View
 * @property {string} apiServer
 * @property {string | null} failure why the API server does not start
 * @property {number | null} revision that of its cache
 * @property {string | null} contradiction how its cache differs from etcd
 * @property {Change[]} events
 * @property {string} manager
 * @property {string} scheduler
 * @property {{name: string, pods: Pod[]}[]} nodes
 * @property {number} unscheduled the number of pods without a node
 * @property {number} answered the number of requests that pods have answered
 * @property {boolean} isFull whether no node has room for a pod
 */

/** @type {Record<string, string>} */
const STATES = {
  failed: 'does not start',
  leads: 'leads',
  lost: 'leaderelection lost',
  standby: 'waits for the Lease',
  starting: 'starting',
};

const LAYOUT = `
  <p class="title">
    <strong>A model of Kubernetes</strong>: real keys, and no containers.
  </p>
  <ul class="nodes" aria-label="Nodes"></ul>
  <p class="traffic" data-part="traffic"></p>
  <div class="plane">
    <p class="part" data-sender="kubectl"><b>kubectl</b> <span data-part="kubectl"></span></p>
    <p class="part" data-sender="manager"><b>Controller manager</b> <span data-part="manager"></span></p>
    <p class="part" data-sender="scheduler"><b>Scheduler</b> <span data-part="scheduler"></span></p>
  </div>
  <p class="part api" data-sender="API server">
    <b>API server</b> <span data-part="api"></span>
    <button type="button">Restart the API server</button>
  </p>
  <p class="error" role="alert" data-part="failure"></p>
  <div class="writes" role="group" tabindex="0" aria-label="The last writes, and their senders">
    <ol class="events"></ol>
  </div>`;

export class Drawing {
  #root;
  #traffic;
  /** The last command of kubectl. */
  #command = '';
  /** The changes that have travelled. @type {Set<string>} */
  #seen = new Set();
  /** What each list shows, in JSON. @type {Map<string, string>} */
  #drawn = new Map();

  /** @param {HTMLElement} root @param {() => void} restart */
  constructor(root, restart) {
    this.#root = root;
    root.innerHTML = LAYOUT;
    this.#find('.api button').addEventListener('click', restart);
    this.#traffic = new Traffic(root);
  }

  /** Shows that a command line has begun. @param {string[]} words */
  ask([program, ...words]) {
    if (program === 'curl') return;
    this.#command = words.slice(0, 2).join(' ');
    // A write travels when etcd has taken it.
    if (words[0] === 'get') this.#traffic.send(this.#command, 'kubectl', ['kubectl', 'API server']);
  }

  /** @param {View} view @param {boolean} isAsked whether a command waits for its answer */
  draw(view, isAsked) {
    const waiting = view.unscheduled > 0 ? ` Pods without a node: ${view.unscheduled}.` : '';
    const full = view.isFull ? ' The nodes are full.' : '';
    const cache = view.revision === null ? undefined : `cache at revision ${view.revision}`;
    this.#write('traffic', `Requests that pods have answered: ${view.answered}.${waiting}${full}`);
    this.#write('failure', view.failure ? `The API server does not start: ${view.failure}.` : '');
    if (view.contradiction) this.#write('api', view.contradiction, 'contradicts');
    else this.#write('api', cache ?? STATES[view.apiServer], view.apiServer);
    if (isAsked) this.#write('kubectl', `${this.#command}: waits…`, 'waits');
    else this.#write('kubectl', this.#command || 'in the terminal');
    this.#write('manager', STATES[view.manager], view.manager);
    this.#write('scheduler', STATES[view.scheduler], view.scheduler);
    this.#list('.nodes', view.nodes, drawNode);
    this.#list('.events', view.events, drawChange);
    this.#traffic.connect();
    this.#sendNew(view.events);
  }

  /** @param {Change[]} changes */
  #sendNew(changes) {
    const id = (/** @type {Change} */ { revision, key }) => `${revision} ${key}`;
    for (const { type, key, by } of changes.filter((change) => !this.#seen.has(id(change)))) {
      const text = `${type} ${key.split('/')[2]?.replace(/s$/, '').replace('minion', 'node')}`;
      if (by) this.#traffic.send(text, partOf(by), [partOf(by), 'API server', 'etcd']);
      else this.#traffic.send(text, 'other', ['etcd', 'API server']);
    }
    this.#seen = new Set(changes.map(id));
  }

  /** @param {string} selector */
  #find(selector) {
    return /** @type {HTMLElement} */ (this.#root.querySelector(selector));
  }

  /** @param {string} part @param {string} text @param {string} [state] */
  #write(part, text, state = '') {
    const place = this.#find(`[data-part=${part}]`);
    if (place.textContent !== text) place.textContent = text;
    place.dataset.state = state;
  }

  /** @template T @param {string} selector @param {T[]} items @param {(item: T) => Node} draw */
  #list(selector, items, draw) {
    if (this.#drawn.get(selector) === JSON.stringify(items)) return;
    this.#drawn.set(selector, JSON.stringify(items));
    this.#find(selector).replaceChildren(...items.map(draw));
  }
}

/** @param {{name: string, pods: Pod[]}} node */
function drawNode({ name, pods }) {
  const list = element('ul', { ariaLabel: `Pods on ${name}` }, ...pods.map(drawPod));
  const node = element('li', {}, element('b', {}, name), list);
  node.dataset.sender = name;
  return node;
}

/** @param {Change} change */
function drawChange({ revision, type, key, by }) {
  const sender = element('b', {}, by ?? 'sender unknown');
  sender.dataset.by = by ? partOf(by) : 'other';
  const what = element('span', {}, `${type} ${key}`);
  return element('li', { title: key }, element('span', {}, `${revision}`), ' ', sender, ' ', what);
}

/** The `data-sender` of the box in which a writer is drawn. @param {string} writer */
const partOf = (writer) => (/controller|collector/.test(writer) ? 'manager' : writer);

/** @param {Pod} pod */
function drawPod({ name, state, answers }) {
  // The name without the hash of the template, which is the same in all pods of a Deployment.
  const short = name.replace(/-\w{10}(-\w{5})$/, '$1');
  const said = element('span', { className: 'unseen' }, `, ${state}`);
  const pod = element('li', { title: `${name}: ${state}` }, short, said);
  Object.assign(pod.dataset, { pod: name, state });
  pod.classList.toggle('answers', answers);
  return pod;
}

/** @param {string} tag @param {Partial<HTMLElement>} properties @param {(Node | string)[]} children */
function element(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}
