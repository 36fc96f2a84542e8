// The rules for pasted scripts.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { continues, splitHereDocument, withPaste } from '../../../web/assets/paste.js';

test('a line goes on where it does in a shell', () => {
  for (const line of ['get a \\', 'get a \\  ', 'put a "b\\', "put '#' a#b \\"])
    assert.ok(continues(line), line);
  for (const line of ['get a', 'put a b\\\\', 'put a x\\ ', "put a 'b\\", '# a \\', 'get a # b \\'])
    assert.ok(!continues(line), line);
});

test('a paste replaces the selection', () => {
  const input = { value: 'del a --prefix', selectionStart: 0, selectionEnd: 5 };
  assert.equal(withPaste(input, '\nget b'), '\nget b --prefix');
});

test('a here-document is the input of its command', () => {
  const input = ['', 'del "a"', '', ''];
  assert.deepEqual(splitHereDocument(`txn <<'END'\n${input.join('\n')}\nEND`), {
    line: 'txn',
    input,
  });
  assert.deepEqual(splitHereDocument("txn <<'END'"), { line: "txn <<'END'" });
});
