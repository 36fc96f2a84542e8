// The files of a test's members, against a plain array of bytes.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { MemoryFiles, PAGE_BYTES } from '../../worker/package/testing/files.js';
import { decodeState, encodeState } from '../../worker/package/testing/state.js';
import { seededRandom } from '../../worker/package/client/time.js';

const resized = (bytes, length) => Buffer.concat([bytes], length);

test('a file has all writes, and after a crash exactly those that were synced', () => {
  const random = seededRandom('files');
  const below = (limit) => Math.floor(random() * limit);
  const position = () => below(5) * PAGE_BYTES + [0, 1, below(PAGE_BYTES)][below(3)];
  let files = new MemoryFiles(new Map());
  let [model, synced] = [Buffer.alloc(0), Buffer.alloc(0)];
  for (let step = 0; step < 2000; step += 1) {
    const [kind, at] = [below(8), position()];
    if (kind < 4) {
      const bytes = Buffer.alloc(1 + position() / 2, below(3));
      files.open('a').write(bytes, { at });
      model = resized(model, Math.max(model.length, at + bytes.length));
      bytes.copy(model, at);
    } else if (kind < 6) {
      files.open('a').truncate(at);
      model = resized(model, at);
    } else if (kind < 7) {
      files.open('a').flush();
      synced = model;
    } else {
      files = new MemoryFiles(
        decodeState(encodeState([{ boots: 1, directory: files.synced() }]))[0].directory,
      );
      model = synced;
    }
    const into = Buffer.alloc(10 * PAGE_BYTES, 9);
    const from = position();
    const read = into.subarray(0, files.open('a').read(into, { at: from }));
    assert.equal(files.open('a').getSize(), model.length);
    assert.ok(read.equals(model.subarray(from)), `step ${step}`);
  }
});
