// `kvorum/testing` in Node.

import { clusterOpener } from '../testing/open.js';
import { useTimers } from '../client/time.js';
import { withClientUrl } from '../http/members.js';
import { wasmModule } from './parts.js';
import { listen } from './server.js';
import { NODE_TIMERS } from './timers.js';

export { Clock } from '../host/clock.js';

useTimers(NODE_TIMERS);

export const cluster = clusterOpener({ module: wasmModule, listen, withClientUrl });
