// Reads the fixtures in tests/directories/v0: data directories that an early version of Kvorum
// wrote, and the responses that its cluster gave.

import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const FIXTURES = fileURLToPath(new URL('../directories/v0', import.meta.url));

/** `kept` lists the members that the tests start; `members` lists the whole cluster. */
export const EARLY = { kept: ['a', 'b'], members: ['a', 'b', 'c'] };

/** Extracts the files of a member into a directory. */
export function unpack(member, dir) {
  mkdirSync(dir, { recursive: true });
  execFileSync('tar', ['-xzf', `${FIXTURES}/${member}.tar.gz`, '-C', dir]);
}

/** The keys of the early cluster, with their revisions. */
export function earlyKeys() {
  const [, answer] = readFileSync(`${FIXTURES}/answers.txt`, 'utf8').split('\n');
  return JSON.parse(answer).kvs;
}

/** The keys of a running server, with their revisions. */
export async function keysAt(url) {
  const body = JSON.stringify({ key: 'AA==', range_end: 'AA==' });
  const response = await fetch(`${url}/v3/kv/range`, { method: 'POST', body });
  return (await response.json()).kvs;
}
