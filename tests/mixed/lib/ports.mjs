// Finds ports for processes that restart. These lie below the range from which the system assigns
// ports, so that no other socket gets one of them while its process is down.

import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';

/** The range ends where that of tests/etcd/robustness begins. */
const [FIRST, END] = [10_000, 20_000];

let last = randomInt(FIRST, END);

/** Free ports that this process has not handed out recently. */
export async function lastingPorts(count) {
  const ports = [];
  while (ports.length < count) {
    last = last + 1 < END ? last + 1 : FIRST;
    const port = last;
    const listener = createServer().listen(port, '127.0.0.1');
    try {
      await once(listener, 'listening');
      await once(listener.close(), 'close');
      ports.push(port);
    } catch (error) {
      if (error.code !== 'EADDRINUSE') throw error;
    }
  }
  return ports;
}
