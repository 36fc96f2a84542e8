// The copy of a write, as a browser sends it after a broken connection.

import assert from 'node:assert/strict';

/** Checks that the JSON API at this URL applies a write once, and repeats its answer. */
export async function checkRepeats(url) {
  const post = async (path, request) => {
    const body = JSON.stringify(request);
    const response = await fetch(`${url}/v3/kv/${path}`, { method: 'POST', body });
    assert.ok(response.ok, `${path}: HTTP ${response.status}`);
    return response.json();
  };
  const key = btoa('repeated');
  const put = (id) => post('put', { kvorum_request: id, key });
  const [first, copy] = await Promise.all([put('1'), put('1')]);
  await put('2');
  assert.deepEqual([copy, await put('1')], [first, first]);
  assert.equal((await post('range', { key })).kvs[0].version, '2');
  await post('put', { kvorum_request: '1', key, value: btoa('another request') });
  assert.equal((await post('range', { key })).kvs[0].version, '3');
}

/** The calls whose answer tells if they had an effect, with their result and the value that they leave. */
const SWAPS = {
  increment: { call: (etcd, key) => etcd.increment(key), result: 2, left: '2' },
  'increment with a ttl': {
    isNew: true,
    call: (etcd, key) => etcd.increment(key, { ttl: 600 }),
    result: 1,
    left: '1',
  },
  stm: {
    call: (etcd, key) => etcd.stm(async (tx) => tx.put(key, `${await tx.get(key)}!`)),
    left: '1!',
  },
  take: { call: (etcd, key) => etcd.take(key), result: '1' },
  txn: {
    call: async (etcd, key) =>
      (await etcd.txn({ if: [{ key, value: '1' }], then: [{ put: [key, 'new'] }] })).succeeded,
    result: true,
    left: 'new',
  },
  'txn that writes in else': {
    call: async (etcd, key) =>
      (await etcd.txn({ if: [{ key, value: 'new' }], else: [{ put: [key, 'new'] }] })).succeeded,
    result: false,
    left: 'new',
  },
};

const isWrite = (url, { body }) =>
  url.endsWith('/deleterange') || (url.endsWith('/txn') && body.includes('request_put'));
const hasEffect = (answer) => answer.responses?.[0].response_put || answer.deleted;

/** A `fetch` that sends each write to one process, and then to another. */
const twice = (reads, original, copy) => async (url, init) => {
  if (!isWrite(url, init)) return reads(url, init);
  await (await original(url, init)).text();
  return copy(url, init);
};

/** A `fetch` that loses the answer to the first write that is applied, and then goes elsewhere. */
export function moving(from, move) {
  let to;
  return async (url, init) => {
    if (to) return to(url, init);
    const response = await from(url, init);
    if (!hasEffect(await response.clone().json())) return response;
    to = await move();
    return to(url, init);
  };
}

/** A `fetch` that loses the answer to an applied write, refills its key, and then goes elsewhere. */
const refilling = (connect, from, to, key) =>
  moving(from, async () => {
    const other = connect(from);
    await other.put(key, '1').finally(() => other.close());
    return to;
  });

/** Ends the loop of a client that takes each of its copies for a conflict. */
function bounded(fetch) {
  let count = 0;
  return (url, init) => (++count > 40 ? assert.fail('too many requests') : fetch(url, init));
}

/** A `fetch` that sends all requests to this address. */
export const at = (origin, headers) => (url, init) =>
  fetch(origin + new URL(url).pathname, {
    ...init,
    headers: { ...Object.fromEntries(init.headers), ...headers },
  });

/**
 * Checks that each swap is applied once, and has its true result, or else an unknown outcome.
 *
 * @param connect returns a client with this `fetch`
 * @param plain a `fetch` that repeats nothing
 * @param routes for each name, a function that returns a `fetch`, and whether the outcome is known
 */
export async function checkSwaps(connect, plain, routes, names = Object.keys(SWAPS)) {
  const other = connect(plain);
  for (const [way, [route, isKnown]] of Object.entries(routes)) {
    for (const name of names) {
      const { isNew, call, result, left } = SWAPS[name];
      const [key, etcd] = [`${name}, ${way}`, connect(bounded(route()))];
      if (!isNew) await other.put(key, '1');
      if (isKnown) assert.equal(await call(etcd, key), result, key);
      else await assert.rejects(call(etcd, key), { kind: 'NoAnswer', notApplied: false }, key);
      assert.equal((await other.get(key)).kvs[0]?.value, left, key);
      await etcd.close();
    }
  }
  await other.close();
}

/** Checks the swaps of a cluster. `a` and `b` are a `fetch` for each of two of its processes. */
export async function checkSwapsAt({ connect: connectTo }, a, b) {
  const connect = (fetch) => connectTo('http://127.0.0.1', { fetch });
  const inTurn = (period = 2) => {
    let count = 0;
    return (url, init) => (count++ % period ? b : a)(url, init);
  };
  await checkSwaps(connect, a, {
    'copy at the same process': [() => twice(a, a, a), true],
    'copy at another process': [() => twice(a, a, b), true],
    'original at another process than its read and its copy': [() => twice(a, b, a), true],
    'all requests in turn': [inTurn, true],
    'another process from the copy on': [() => moving(a, () => b), false],
  });

  // The copy would have an effect of its own.
  for (const name of ['take', 'txn']) {
    const [key, other] = [`${name}, refilled`, connect(a)];
    const etcd = connect(refilling(connect, a, b, key));
    await other.put(key, '1');
    await assert.rejects(SWAPS[name].call(etcd, key), { kind: 'NoAnswer', notApplied: false });
    assert.equal((await other.get(key)).kvs[0]?.value, '1', key);
    await Promise.all([etcd.close(), other.close()]);
  }

  const clients = [a, a, b, b].map(connect);
  const sums = await Promise.all([...clients, ...clients].map((etcd) => etcd.increment('shared')));
  assert.deepEqual(sums.sort(), [1, 2, 3, 4, 5, 6, 7, 8]);
  for (const period of [2, 20]) {
    clients.push(connect(inTurn(period)));
    assert.equal(await clients.at(-1).take('missing'), undefined);
  }
  await Promise.all(clients.map((etcd) => etcd.close()));
}
