// The clients of directories that are finishing their writes in this page or process. The cleanup of a
// component cannot await `close()`, so the next open waits instead: its writes must come later.

import { partsOf } from './paths.js';

/** @type {Set<{ key: string, closed: Promise<unknown> }>} */
const closing = new Set();

/**
 * Lets `whenClosed` wait for a client, once it is closed.
 *
 * @param {{ close(): Promise<void> }} client
 * @param {string} dir
 */
export function trackClose(client, dir) {
  const close = client.close.bind(client);
  client.close = (...args) => {
    const closed = close(...args);
    const entry = { key: keyOf(dir), closed };
    const forget = () => closing.delete(entry);
    closing.add(entry);
    closed.then(forget, forget);
    return closed;
  };
}

/** @param {string} dir */
export const whenClosed = (dir) =>
  Promise.allSettled(
    [...closing].filter(({ key }) => key === keyOf(dir)).map(({ closed }) => closed),
  );

/** @param {string} dir */
const keyOf = (dir) => partsOf(`${dir}`).join('/');
