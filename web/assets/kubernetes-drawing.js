// Draws the model of Kubernetes above etcd's members: the nodes with their pods, and the control
// plane between them and etcd. web/kubernetes/src/view.rs makes what is drawn.

const href = new URL('kubernetes.css', import.meta.url);
document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href }));

/**
 * @typedef {{name: string, state: string, answers: boolean}} Pod
 *
 * @typedef {object} View
 * @property {string} apiServer
 * @property {string | null} failure why the API server does not start
 * @property {number | null} revision that of its cache
 * @property {{revision: number, type: string, key: string}[]} events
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
    <strong>A model of Kubernetes</strong>, for teaching: the keys are real, the containers are not.
  </p>
  <ul class="nodes" aria-label="Nodes"></ul>
  <p class="traffic" data-part="traffic"></p>
  <div class="plane">
    <p class="part"><b>Controller manager</b> <span data-part="manager"></span></p>
    <p class="part api">
      <b>API server</b> <span data-part="api"></span>
      <button type="button">Restart the API server</button>
    </p>
    <p class="part"><b>Scheduler</b> <span data-part="scheduler"></span></p>
  </div>
  <p class="error" role="alert" data-part="failure"></p>
  <ol class="events" aria-label="The last events of the API server’s watch"></ol>
  <p class="etcd">etcd</p>`;

export class Drawing {
  #root;
  /** What each list shows, in JSON. @type {Map<string, string>} */
  #drawn = new Map();

  /** @param {HTMLElement} root @param {() => void} restart */
  constructor(root, restart) {
    this.#root = root;
    root.innerHTML = LAYOUT;
    this.#find('button').addEventListener('click', restart);
  }

  /** @param {View} view */
  draw(view) {
    const waiting = view.unscheduled > 0 ? ` Pods without a node: ${view.unscheduled}.` : '';
    const full = view.isFull ? ' The nodes are full.' : '';
    const cache = view.revision === null ? undefined : `cache at revision ${view.revision}`;
    this.#write('traffic', `Requests that pods have answered: ${view.answered}.${waiting}${full}`);
    this.#write('failure', view.failure ? `The API server does not start: ${view.failure}.` : '');
    this.#write('api', cache ?? STATES[view.apiServer], view.apiServer);
    this.#write('manager', STATES[view.manager], view.manager);
    this.#write('scheduler', STATES[view.scheduler], view.scheduler);
    this.#list('.nodes', view.nodes, drawNode);
    this.#list('.events', view.events, ({ revision, type, key }) =>
      element('li', { title: key }, `${revision} ${type} ${key}`),
    );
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
  return element('li', {}, element('b', {}, name), list);
}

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
