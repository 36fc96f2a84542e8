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
