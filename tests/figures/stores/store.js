// One store of the page's origin, in a Worker: it is opened, and told to write and to read. The URL
// says which one, as in `store.js?sqlite`. Every write is durable before the next one begins.

const PACKAGES = '/node_modules';
const BLOCK = 1024 * 1024;

const text = (value) => new TextDecoder().decode(value);

const STORES = {
  // What a file alone takes: the least that any store in it could.
  async raw() {
    const root = await navigator.storage.getDirectory();
    const file = await root.getFileHandle('raw', { create: true });
    const handle = await file.createSyncAccessHandle();
    let at = 0;
    return {
      put(key, value) {
        at = (at + value.length) % BLOCK;
        handle.write(value, { at });
        handle.flush();
      },
      get: () => handle.read(new Uint8Array(256), { at }),
    };
  },

  async kvorum() {
    const { open } = await import('/bundled/browser/index.js');
    return open({ dir: 'kvorum-here', threads: false });
  },

  async modules() {
    const { open } = await import(`${PACKAGES}/kvorum/browser/index.js`);
    return open({ dir: 'kvorum-modules', threads: false });
  },

  async indexeddb() {
    const done = (request, event = 'success') => new Promise((resolve, reject) => {
      request[`on${event}`] = () => resolve(request.result);
      request.onerror = () => reject(request.error);
    });
    const opening = indexedDB.open('bench');
    opening.onupgradeneeded = () => opening.result.createObjectStore('kv');
    const db = await done(opening);
    return {
      put(key, value) {
        const change = db.transaction('kv', 'readwrite', { durability: 'strict' });
        change.objectStore('kv').put(value, key);
        return done(change, 'complete');
      },
      get: (key) => done(db.transaction('kv').objectStore('kv').get(key)),
    };
  },

  async sqlite() {
    const { default: init } = await import(`${PACKAGES}/@sqlite.org/sqlite-wasm/dist/index.mjs`);
    const sqlite = await init({ print() {}, printErr() {} });
    const pool = await sqlite.installOpfsSAHPoolVfs({});
    const db = new pool.OpfsSAHPoolDb('/bench');
    db.exec('PRAGMA synchronous=full; CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value BLOB)');
    const write = db.prepare('INSERT OR REPLACE INTO kv VALUES (?, ?)');
    const read = db.prepare('SELECT value FROM kv WHERE key = ?');
    return {
      put: (key, value) => write.bind([key, value]).stepReset(),
      get(key) {
        const value = read.bind([key]).step() && read.get(0);
        read.reset();
        return value;
      },
    };
  },

  async pglite() {
    const { PGlite } = await import(`${PACKAGES}/@electric-sql/pglite/dist/index.js`);
    const db = await PGlite.create('opfs-ahp://pglite');
    await db.exec('CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value TEXT)');
    const write = 'INSERT INTO kv VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2';
    return {
      put: (key, value) => db.query(write, [key, text(value)]),
      get: (key) => db.query('SELECT value FROM kv WHERE key = $1', [key]),
    };
  },
};

const value = new Uint8Array(256).fill('x'.charCodeAt(0));
let store;
let count = 0;

// Answers how long each of them took, one after the other.
async function turn(what, ms) {
  const times = [];
  const end = performance.now() + ms;
  while (performance.now() < end) {
    count += 1;
    const begun = performance.now();
    const key = `k${count % 1000}`;
    await (what === 'put' ? store.put(key, value) : store.get(key));
    times.push(performance.now() - begun);
  }
  return times;
}

self.onmessage = async ({ data: { what, ms } }) => {
  try {
    if (what !== 'open') {
      postMessage(await turn(what, ms));
      return;
    }
    const begun = performance.now();
    store = await STORES[location.search.slice(1)]();
    await store.put('k0', value);
    postMessage([performance.now() - begun]);
  } catch (error) {
    postMessage(`${error?.stack ?? error}`);
  }
};
