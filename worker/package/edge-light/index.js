// The package in Vercel's edge runtime, whose code lives for one request: only the client.

import { connect as connectAnywhere } from '../common.js';

export * from '../common.js';

/** `AbortSignal.any`, which this runtime lacks. @param {AbortSignal[]} signals */
function any(signals) {
  const either = new AbortController();
  for (const signal of signals) {
    const abort = () => either.abort(signal.reason);
    if (signal.aborted) abort();
    else signal.addEventListener('abort', abort);
  }
  return either.signal;
}

/** @param {string | string[]} urls @param {object} [options] */
export function connect(urls, options) {
  AbortSignal.any ??= any;
  return connectAnywhere(urls, options);
}

export async function open() {
  throw new TypeError('members do not run in this runtime: use connect, with a server or a store');
}
