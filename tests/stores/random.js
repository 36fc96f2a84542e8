// Runs inside of an object: what is done to a file at random, beside the same in memory. Of both only
// what was flushed is there after a crash.

import { SqlFiles } from '../../worker/package/cloudflare/object/files.js';
import { Tables } from '../../worker/package/cloudflare/object/tables.js';

const ROOM_BYTES = 1024 ** 3;
const MAX_BYTES = 40_000;

const same = (a, b) => a.length === b.length && a.every((byte, at) => byte === b[at]);

export function play(sql, seed, steps) {
  const tables = new Tables({ sql }).create();
  let state = seed;
  const random = (below) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return (state >>> 8) % below;
  };
  const resized = (bytes, length) => {
    const next = new Uint8Array(length);
    next.set(bytes.subarray(0, length));
    return next;
  };
  let handle = new SqlFiles(tables, ROOM_BYTES).open(`f${seed}`);
  let [expected, flushed] = [new Uint8Array(), new Uint8Array()];
  for (let step = 0; step < steps; step += 1) {
    const [at, length] = [random(MAX_BYTES), random(random(4) === 0 ? MAX_BYTES : 500)];
    switch (random(8)) {
      case 0:
        handle.truncate(at);
        expected = resized(expected, at);
        break;
      case 1:
        handle.flush();
        flushed = expected.slice();
        break;
      case 2:
        if (random(3) > 0) break;
        handle = new SqlFiles(tables, ROOM_BYTES).open(`f${seed}`);
        expected = flushed.slice();
        break;
      default: {
        // Zeros, too: they have no rows.
        const bytes = new Uint8Array(length).fill(random(3));
        handle.write(bytes, { at });
        expected = resized(expected, Math.max(expected.length, at + length));
        expected.set(bytes, at);
      }
    }
    const found = new Uint8Array(expected.length + 10);
    const read = handle.read(found, { at: 0 });
    if (handle.getSize() !== expected.length || !same(found.subarray(0, read), expected)) {
      return `seed ${seed}: another file after step ${step}`;
    }
  }
  const rows = () => sql.exec('SELECT count(*) AS count FROM pages').one().count;
  handle.truncate(0);
  handle.flush();
  const others = rows();
  handle.write(new Uint8Array(MAX_BYTES).fill(1), { at: 0 });
  handle.flush();
  new SqlFiles(tables, ROOM_BYTES).remove(`f${seed}`);
  return rows() === others ? '' : `seed ${seed}: ${rows() - others} rows are left`;
}
