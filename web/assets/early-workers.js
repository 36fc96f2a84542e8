// Starts the Workers of the page's members while the page's own module loads, so that the members'
// module arrives while the page is drawn. The page takes them from `earlyWorkers` by their names.

/** The time after the page's start at which the Workers that it has not taken are ended. */
const UNUSED_MS = 10_000;
const INITIAL_MEMBERS = ['1', '2', '3'];

/** @type {Map<string, Worker>} */
const earlyWorkers = new Map();
Object.assign(globalThis, { earlyWorkers });
const asked = new URLSearchParams(location.search);
let hasPageStarted = false;

/** Starts the Workers of the members that the address asks for, unless other tabs run them. */
async function startAll() {
  const [cluster, member] = [asked.get('cluster') ?? 'default', asked.get('member')];
  // The page chooses the name of a guest, and takes a lesson to another cluster.
  const isUnknown = /[#&]join=/.test(location.hash) || (asked.has('lesson') && cluster[0] !== '~');
  if (asked.has('lab') || !isSecureContext || (isUnknown && !member)) return;
  // The query leaves the copy that index.html preloads to the page's module.
  const [host, { held = [] }] = await Promise.all([
    fetch('build.json?{{build}}').then((response) => response.json()),
    navigator.locks.query(),
  ]);
  const isConsole = host.members === false && !asked.has('hub');
  if (isConsole || hasPageStarted) return;
  for (const name of member ? [member] : INITIAL_MEMBERS) {
    const isFree = held.every((lock) => lock.name !== `kvorum/${cluster}/${name}`);
    if (isFree) start(`${cluster} ${name}`);
  }
  // Without a hub, members wait for the relay of this browser's tabs.
  const hasHub = asked.has('hub') ? asked.get('hub') !== 'none' : host.hub || host.public;
  if (!hasHub) new SharedWorker('tabs.js', { type: 'module' });
}

/** @param {string} name */
function start(name) {
  const worker = new Worker('browser.js', { type: 'module', name });
  // The page starts another one, and tells of its error.
  worker.onerror = () => earlyWorkers.delete(name);
  earlyWorkers.set(name, worker);
}

function endUnused() {
  for (const worker of earlyWorkers.values()) worker.terminate();
  earlyWorkers.clear();
}

addEventListener('kvorum-started', () => {
  hasPageStarted = true;
  setTimeout(endUnused, UNUSED_MS);
});

// After a failure the page starts its Workers itself.
startAll().catch(() => {});

export {};
