// `kvorum/testing` in Node.

import { clusterOpener } from '../testing/open.js';
import { useTimers } from '../time.js';
import { withClientUrl } from './members.js';
import { wasmModule } from './parts.js';
import { listen } from './server.js';
import { NODE_TIMERS } from './timers.js';

export { Clock } from '../clock.js';

useTimers(NODE_TIMERS);

export const cluster = clusterOpener({ module: wasmModule, listen, withClientUrl });
