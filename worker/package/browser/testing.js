// `kvorum/testing` in a browser.

import { clusterOpener } from '../testing/open.js';
import { wasmModule } from './parts.js';

export { Clock } from '../host/clock.js';

export const cluster = clusterOpener({ module: wasmModule });
