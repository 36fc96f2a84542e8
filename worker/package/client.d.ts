import type { Client as Shown } from './index.js';
import type { Time } from './time.js';
import type { Way } from './way.js';

export const Client: new (way: Way, server: undefined, time: Time) => Shown;
