// Connects the host of a member in a Durable Object with the services that answer its clients.

import { Host } from '../../host/host.js';
import { snapshot } from '../../host/snapshot.js';
import { loadSidecar } from './modules.js';
import { Services } from './services.js';

/**
 * Creates a host that is not started, and its services.
 *
 * @param {import('../../generated/kvorum_worker.js').Exports} wasm
 * @param {{ files: import('./files.js').SqlFiles, sleeps?: boolean, quotaBytes?: number }} options
 *   the member's options
 * @param {import('./event-loop.js').EventLoop} loop
 * @param {(message: import('../../host/messages.js').Message) => void} emit gets all messages of
 *   the host except the answers
 */
export function hostWithServices(wasm, options, loop, emit) {
  if (options.sleeps) options.files.quotaBytes = options.quotaBytes ?? Infinity;
  /** @type {Host} */
  const host = new Host(wasm, options, (/** @type {any} */ message) => {
    if (message.type === 'answer') services.hear(message);
    else emit(message);
  });
  const services = new Services(host, (/** @type {any} */ call) =>
    snapshot(loadSidecar, call, 'json', () => loop.nextStep()),
  );
  return { host, services };
}
