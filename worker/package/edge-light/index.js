// The package in Vercel's edge runtime, whose code lives for one request: only the client.

export * from '../common.js';

export async function open() {
  throw new TypeError('members do not run in this runtime: use connect, with a server or a store');
}
