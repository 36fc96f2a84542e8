// The generated reference in docs/api.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { kvorum } from './installed.mjs';

const page = readFileSync(new URL('../../docs/api/kvorum.md', import.meta.url), 'utf8');

test('it has each export and code, and none of the helper types', () => {
  for (const name of Object.keys(kvorum).filter((name) => name !== 'cluster')) {
    assert.match(page, new RegExp(`^### ${name}\\b`, 'm'));
  }
  for (const [name, code] of Object.entries(kvorum.Code)) {
    assert.match(page, new RegExp(`^\\| \`${name}\` \\| \`${code}\` \\| \\w`, 'm'));
  }
  assert.doesNotMatch(page, /\b(IfOpen|IfText|Named|ValueOf|UnlessBytes|Shown|Given|PassedOn)\b/);
});

test('the examples of the client run', async (t) => {
  const etcd = await kvorum.open();
  t.after(() => etcd.close());
  const section = page.slice(page.indexOf('\n### Client\n'), page.indexOf('\n## Classes\n'));
  const examples = [...section.matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code);
  assert.ok(examples.length > 10);
  // These never end.
  for (const code of examples.filter((code) => !/\.(watch|live)\(/.test(code))) {
    await new Function('etcd', '{ json, Code }', `return (async () => {${code}})()`)(etcd, kvorum);
  }
});
