// A guest decides by the kind that its member gives it, whatever the text beside it says.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { REMOVALS, kindOfText } from '../../worker/package/client/error-kinds.js';
import { endError, refusalError } from '../../worker/package/host/guest-errors.js';

test('a halt keeps the kind of its removal, which other tabs find in the text', () => {
  for (const kind of REMOVALS) {
    const error = endError('reworded', kind);
    assert.deepEqual([error.kind, kindOfText(error.message)], [kind, kind]);
  }
  assert.equal(endError('the log is damaged').kind, 'Aborted');
});

test('a refusal keeps its kind, but never lets a copy go', () => {
  const kindOf = (kind) => refusalError({ kind, text: 'reworded' }).kind;
  assert.equal(kindOf('NameTaken'), 'NameTaken');
  assert.equal(kindOf(null), 'JoinRefused');
  for (const kind of REMOVALS) assert.equal(kindOf(kind), 'RemovalUnverified');
});
