// Gives the same calls to the stores of a Node process, in short turns, so that what else the machine
// does hits all alike. Prints the calls a second of each, and the CPU time of a call, as JSON.
//
//   node node.js SECONDS kvorum sqlite sqliteWasm etcd3=URL
//   node node.js start kvorum      prints the CPU milliseconds from the import to the first put

const KEYS = 5000;
const TXN_PUTS = 100;
const TURN_MS = 250;
const VALUE = 'x'.repeat(256);

const keyOf = (number) => `key/${String(number % KEYS).padStart(4, '0')}`;

const STORES = {
  async kvorum() {
    const { open } = await import('kvorum');
    const etcd = await open();
    return {
      put: (key) => etcd.put(key, VALUE),
      get: async (key) => (await etcd.get(key)).kvs[0].value,
      range: async () => (await etcd.get('key/', { prefix: true })).kvs,
      txn: (keys) => etcd.txn({ then: keys.map((key) => ({ put: [key, VALUE] })) }),
      close: () => etcd.close(),
    };
  },

  async sqlite() {
    const { default: Database } = await import('better-sqlite3');
    const db = new Database(':memory:');
    db.exec('CREATE TABLE kv (key TEXT PRIMARY KEY, value TEXT)');
    const write = db.prepare('INSERT OR REPLACE INTO kv VALUES (?, ?)');
    const read = db.prepare('SELECT value FROM kv WHERE key = ?').pluck();
    const list = db.prepare("SELECT key, value FROM kv WHERE key >= 'key/' AND key < 'key0'");
    return {
      put: (key) => write.run(key, VALUE),
      get: (key) => read.get(key),
      range: () => list.all(),
      txn: db.transaction((keys) => keys.forEach((key) => write.run(key, VALUE))),
      close: () => db.close(),
    };
  },

  async sqliteWasm() {
    const { default: load } = await import('@sqlite.org/sqlite-wasm');
    const db = new (await load()).oo1.DB(':memory:');
    db.exec('CREATE TABLE kv (key TEXT PRIMARY KEY, value TEXT)');
    const write = db.prepare('INSERT OR REPLACE INTO kv VALUES (?, ?)');
    const read = db.prepare('SELECT value FROM kv WHERE key = ?');
    const put = (key) => void write.bind([key, VALUE]).stepReset();
    return {
      put,
      get(key) {
        const value = read.bind([key]).step() && read.get(0);
        read.reset();
        return value;
      },
      range: () =>
        db.selectObjects("SELECT key, value FROM kv WHERE key >= 'key/' AND key < 'key0'"),
      txn: (keys) => db.transaction(() => keys.forEach(put)),
      close: () => db.close(),
    };
  },

  async etcd3(hosts) {
    const { Etcd3 } = await import('etcd3');
    const etcd = new Etcd3({ hosts });
    const put = (key) => ({ key: Buffer.from(key), value: Buffer.from(VALUE) });
    return {
      put: (key) => etcd.put(key).value(VALUE).exec(),
      get: (key) => etcd.get(key).string(),
      range: async () => Object.entries(await etcd.getAll().prefix('key/').strings()),
      txn: (keys) => etcd.kv.txn({ success: keys.map((key) => ({ request_put: put(key) })) }),
      close: () => etcd.close(),
    };
  },
};

let count = 0;
const nextKey = () => keyOf((count += 1));

function check(holds) {
  if (!holds) throw new Error('a store has given a wrong answer');
}

// The name of each row, its callers, and one call. Reads come first, so that each store has the same
// history for them, however fast it writes.
const WORK = [
  ['get', 1, async (store) => check((await store.get(nextKey())) === VALUE)],
  ['get', 100, async (store) => check((await store.get(nextKey())) === VALUE)],
  ['range', 1, async (store) => check((await store.range()).length === KEYS)],
  ['put', 1, (store) => store.put(nextKey())],
  ['put', 100, (store) => store.put(nextKey())],
  ['txn', 1, (store) => store.txn(Array.from({ length: TXN_PUTS }, nextKey))],
];

const inMs = ({ user, system }) => (user + system) / 1000;
const cpuMs = () => inMs(process.cpuUsage());
// Other threads compile and collect for all stores at once. Node 20 cannot leave them out.
const threadMs = () => inMs(process.threadCpuUsage?.() ?? process.cpuUsage());

async function turn(store, callers, call) {
  const cpuBefore = threadMs();
  const begun = performance.now();
  let calls = 0;
  const caller = async () => {
    for (; performance.now() < begun + TURN_MS; calls += 1) await call(store);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return { calls, ms: performance.now() - begun, cpu: threadMs() - cpuBefore };
}

/** Opens the stores, and fills each with all keys. */
async function openAll(names) {
  const stores = [];
  for (const [name, url] of names.map((text) => text.split('='))) {
    const store = await STORES[name](url);
    for (let filled = 0; filled < KEYS; filled += TXN_PUTS) {
      await store.txn(Array.from({ length: TXN_PUTS }, nextKey));
    }
    stores.push(store);
  }
  return stores;
}

const [seconds, ...names] = process.argv.slice(2);
if (seconds === 'start') {
  const before = cpuMs();
  await (await STORES[names[0]]()).put(nextKey());
  const used = cpuMs() - before;
  console.log(used);
  process.exit();
}
const stores = await openAll(names);
const rows = [];
for (const [name, callers, call] of WORK) {
  const sums = stores.map(() => ({ calls: 0, ms: 0, cpu: 0 }));
  // The first round waits for the compiler, and is not counted.
  for (let round = 0; round <= (1000 * seconds) / TURN_MS; round += 1) {
    for (const [index, store] of stores.entries()) {
      const used = await turn(store, callers, call);
      if (round > 0) for (const field in used) sums[index][field] += used[field];
    }
  }
  rows.push({
    name,
    callers,
    rates: sums.map(({ calls, ms }) => (1000 * calls) / ms),
    cpuMs: sums.map(({ calls, cpu }) => cpu / calls),
  });
}
for (const store of stores) await store.close();
console.log(JSON.stringify(rows));
