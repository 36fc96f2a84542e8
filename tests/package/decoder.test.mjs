// Text is decoded for longer than one `TextDecoder` of Safari lasts.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { toText } from '../../worker/package/client/bytes.js';
import { strictText } from '../../worker/package/client/text.js';

test('no decoder gets 2 GiB', (t) => {
  const totals = new Map();
  t.mock.method(TextDecoder.prototype, 'decode', function decode({ byteLength }) {
    totals.set(this, (totals.get(this) ?? 0) + byteLength);
  });
  const bytes = new Uint8Array(2 ** 24);
  for (const decode of [toText, strictText]) for (let n = 0; n < 200; n += 1) decode(bytes);
  assert.ok(Math.max(...totals.values()) < 2 ** 31 && totals.size < 10);
});
