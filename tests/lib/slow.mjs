// Node's `test`, except that a usual run skips the tests that tests/slow.txt names. Node's own
// option for this, --test-skip-pattern, needs Node 22.

import { readFileSync } from 'node:fs';
import { test as nodeTest } from 'node:test';
import { pathToFileURL } from 'node:url';

const LIST = new URL('../slow.txt', import.meta.url);
const IS_USUAL_RUN = process.env.KVORUM_LONG === '0';

/** The beginnings of the names of the slow tests in the file that this process runs. */
const slow = [...readFileSync(LIST, 'utf8').matchAll(/^([^#\s]+): (.+)$/gm)]
  .filter(([, file]) => new URL(file, LIST).href === pathToFileURL(process.argv[1] ?? '').href)
  .map(([, , start]) => start);
const unmatched = new Set(slow);

export function test(name, ...rest) {
  const starts = slow.filter((start) => name.startsWith(start));
  for (const start of starts) unmatched.delete(start);
  const isSkipped = IS_USUAL_RUN && starts.length > 0;
  return isSkipped ? nodeTest(name, { skip: 'in the long form' }) : nodeTest(name, ...rest);
}

process.on('exit', () => {
  for (const start of unmatched) console.error(`tests/slow.txt: no test begins with "${start}"`);
  if (unmatched.size > 0) process.exitCode = 1;
});
