import type { Message } from './cluster.js';
import type { Host } from './host.js';

export function passOn(host: Host, message: Message): void;
