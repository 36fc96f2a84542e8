// The packed tarball, as publint sees it.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';

import { publint } from 'publint';
import { formatMessage } from 'publint/utils';

import { need } from '../lib/env.mjs';

test('publint has no errors and no warnings for the tarball', async () => {
  const tarball = new Uint8Array(await readFile(need('KVORUM_PACKAGE'))).buffer;
  const { messages, pkg } = await publint({ pack: { tarball }, level: 'warning' });
  const texts = messages.map((message) => formatMessage(message, pkg, { color: false }));
  assert.deepEqual(texts, []);
});
