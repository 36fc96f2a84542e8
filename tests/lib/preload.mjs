// `cargo xtask test` loads this before each file of tests, to report what Node's runner does not.

import { beforeEach } from 'node:test';
import { isMainThread } from 'node:worker_threads';

import { reportCrash } from './timeouts.mjs';

// Threads and forks of a test inherit the flag that loads this module.
if (isMainThread && process.argv[1]?.endsWith('.test.mjs')) {
  watchExit();
  beforeEach(watchHooks);
}

/** Node passes a file that exits early with 0, and reports no crash of one with a failed test. */
function watchExit() {
  let hasEnded = false;
  process.once('beforeExit', () => {
    hasEnded = true;
    console.log('the file has run to its end');
  });
  process.once('exit', () => {
    if (hasEnded) return;
    reportCrash('the file has exited before its end');
    process.exitCode ||= 1;
  });
}

/**
 * Node reports only the first error of a test, so a timeout would hide that of a later hook.
 *
 * @param {import('node:test').TestContext} context
 */
function watchHooks(context) {
  const after = context.after.bind(context);
  context.after = (hook, options) =>
    after(async () => {
      try {
        await hook(context);
      } catch (error) {
        if (error?.name !== 'TimeoutError') reportCrash(`a hook of a test has failed: ${error}`);
        throw error;
      }
    }, options);
}
