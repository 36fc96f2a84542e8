// Node's own timers. They are real even if a test has faked the global ones before it loads the
// package.

/// <reference types="node" />

import { performance as realPerformance } from 'node:perf_hooks';
import { clearTimeout as clear, setImmediate as immediate, setTimeout as start } from 'node:timers';

export const NODE_TIMERS = {
  now: realPerformance.now.bind(realPerformance),
  setTimeout: start,
  clearTimeout: clear,
  setImmediate: immediate,
};
