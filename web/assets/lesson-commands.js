// Runs commands of the terminal for a lesson, unseen: to prepare a step, and to check a task.

import { restoreEnded } from './manifest.js';
import { loadModule } from '../scripts/wasm.js';

/**
 * Runs a line over the ports that `serve` answers. Resolves to its output, or fails with its errors.
 *
 * @param {{ line: string, serve(port: MessagePort): void }} job
 */
export async function run({ line, serve }) {
  const printed = { output: '', errors: '' };
  const io = {
    describe() {
      const detail = { isServer: false, isInBrowser: true, isLesson: true, hosted: [] };
      // The model of Kubernetes adds itself, if it runs.
      document.dispatchEvent(new CustomEvent('describe', { detail }));
      return detail;
    },
    connect() {
      const { port1, port2 } = new MessageChannel();
      serve(port2);
      return port1;
    },
    print: (/** @type {string} */ text) => (printed.output += text),
    complain: (/** @type {string} */ text) => (printed.errors += text),
    line: async () => undefined,
    interrupted: () => new Promise(() => {}),
    announce: (/** @type {string} */ name, /** @type {boolean} */ detail) =>
      dispatchEvent(new CustomEvent(name, { detail })),
    // A lesson's own backup is no download, and its commands are not the learner's.
    save() {},
    count() {},
  };
  await restoreEnded();
  const code = await (await loadModule('terminal')).run(line, io);
  if (code !== 0) throw new Error(`\`${line}\` has failed: ${printed.errors}`);
  return printed.output;
}

/** Gives the control plane node its first files again. */
export async function resetNode() {
  (await loadModule('terminal')).resetNode();
}

/** Makes the model's API server fill its cache anew. */
export function restartApiServer() {
  dispatchEvent(new Event('restart-api-server'));
}
