// <kvorum-manifest>: an editor for the manifest of a static pod, in a lesson or the terminal.
// If a saved manifest names a restored directory, the event `restore` has its database. The
// page answers with `restored` once its cluster runs on that, and in any case with `restore-ended`.

import { loadModule } from '../scripts/wasm.js';
import { addViKeys } from './vi-keys.js';

const PATH = '/etc/kubernetes/manifests/etcd.yaml';
const API_SERVER = '/kube-apiserver.yaml';

/** @typedef {HTMLElement & { say(text: string, kind: string): void }} Terminal */

/** Notes that etcd has started from the manifest that was saved last. @type {(() => void) | undefined} */
let noteStart;
addEventListener('restored', () => {
  noteStart?.();
  noteStart = undefined;
});

/** @type {Promise<unknown>} */
let restoring = Promise.resolve();

/** Resolves when no restore runs. A command that is typed meanwhile waits for this. */
export const restoreEnded = () => restoring;

/** Has the page restore a database. @param {BlobPart} database @param {() => void} onStart */
function restore(database, onStart) {
  noteStart = onStart;
  const event = new CustomEvent('restore', {
    detail: new File([database], 'db'),
    cancelable: true,
  });
  if (dispatchEvent(event)) return Promise.resolve();
  return new Promise((resolve) => addEventListener('restore-ended', resolve, { once: true }));
}

const restartApiServer = () => dispatchEvent(new Event('restart-api-server'));

// A command has changed the manifest, which names a restored directory: see kubelet.rs.
addEventListener('start-etcd', (event) => {
  const started = loadModule('terminal').then(({ manifest, noteStarted, saveManifest }) =>
    restore(saveManifest(manifest()), () => {
      noteStarted();
      if (/** @type {CustomEvent} */ (event).detail) restartApiServer();
    }),
  );
  restoring = started.catch(reportError);
});

class Manifest extends HTMLElement {
  #isDrawn = false;

  async connectedCallback() {
    if (this.#isDrawn) return;
    this.#isDrawn = true;
    const text = Object.assign(document.createElement('textarea'), {
      rows: 12,
      wrap: 'off',
      spellcheck: false,
      autocapitalize: 'off',
    });
    const label = document.createElement('label');
    const save = Object.assign(document.createElement('button'), { type: 'button' });
    const status = Object.assign(document.createElement('p'), {
      className: 'error',
      role: 'alert',
    });
    const { path } = this.dataset;
    const terminal = /** @type {Terminal | null} */ (this.closest('kvorum-terminal'));
    // The editor of a terminal ends like vi, and gives the prompt back.
    const quit = () => {
      terminal?.focus();
      if (terminal) this.remove();
    };
    const advice = terminal ? '' : ': edit it as plain text, and press the button';
    label.append(`${path ?? PATH}${advice}`, text);
    save.append('Save the manifest');
    this.append(label, save, status);
    try {
      const { manifest, noteStarted, saveApiServer, saveManifest } = await loadModule('terminal');
      text.value = manifest(path);
      text.scrollTop = text.scrollHeight;
      let written = text.value;
      /** Writes the file. Resolves to the reason why no pod starts from it, if there is one. */
      const write = async () => {
        await restoring;
        written = text.value;
        noteStart = undefined;
        status.textContent = '';
        try {
          if (!path?.endsWith(API_SERVER)) restoring = restore(saveManifest(written), noteStarted);
          else if (saveApiServer(written, path)) restartApiServer();
        } catch (error) {
          status.textContent = /** @type {Error} */ (error).message;
        }
        return status.textContent;
      };
      const writeAsVi = async (/** @type {boolean} */ quits) => {
        const hasChanged = written !== text.value;
        const reason = await write();
        if (!quits) return;
        if (reason && hasChanged) terminal?.say(`Note: ${reason}\n`, 'note');
        quit();
      };
      if (terminal) {
        const isWritten = () => written === text.value;
        label.after(addViKeys(text, { write: writeAsVi, quit, isWritten }));
        save.scrollIntoView({ block: 'nearest' });
      }
      if (this.hasAttribute('autofocus')) text.focus();
      save.addEventListener('click', async () => {
        if (!(await write())) quit();
      });
    } catch {
      status.textContent = 'The editor could not be loaded. Reload the page.';
    }
  }
}

/** Defines the element. */
export function define() {
  if (!customElements.get('kvorum-manifest')) customElements.define('kvorum-manifest', Manifest);
}
