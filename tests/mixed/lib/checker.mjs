// Runs tests/etcd/robustness/mixed, the program with etcd's recording clients and etcd's validation.

import { spawn } from 'node:child_process';
import { once } from 'node:events';

import { need } from '../../lib/env.mjs';
import { until } from '../../lib/until.mjs';

/**
 * Starts clients at each slot. The returned function ends them, saves their history in `dir`, and
 * returns `{ tallies, error }`: the counts of answers by kind, and why the history is incomplete.
 */
export async function record(stage, dir, slots) {
  const run = start('record', dir, ...slots.map(({ kind, url }) => `${kind}=${url}`));
  stage.ends({ end: () => run.child.kill('SIGKILL') });
  await until('the clients to start', () => {
    if (run.out.startsWith('ready\n')) return true;
    throw new Error(run.err);
  });
  return async () => {
    run.child.stdin.end();
    const error = await run.ended;
    return { tallies: JSON.parse(run.out.split('\n')[1] || '{}'), error };
  };
}

/** Validates the history in `dir`. Returns why it is rejected, or `undefined`. */
export function check(dir) {
  return start('check', dir).ended;
}

function start(...args) {
  const child = spawn(need('KVORUM_CHECKER'), args);
  const run = { child, out: '', err: '' };
  child.stdin.on('error', () => {});
  child.stdout.on('data', (data) => (run.out += data));
  child.stderr.on('data', (data) => (run.err += data));
  run.ended = once(child, 'close').then(([code, signal]) =>
    code === 0 ? undefined : `${args[0]} ended with ${code ?? signal}: ${run.err}`,
  );
  return run;
}
