// The view of one note, with its editor. The note's current text stays visible above the editor.

import { userName } from './login.js';
import { editNote } from './notes.js';

const CANCELLED = new Error('the edit was cancelled');

export class NoteView {
  /** @type {HTMLElement} */
  element = Object(document.querySelector('#note')).content.firstElementChild.cloneNode(true);
  #form = this.#part('form');
  #button = this.#part('.edit');
  /** @type {AbortController | undefined} Is set while an edit wants or holds the lock. */
  #editing;
  #isConnected = false;
  #isLocked = false;
  #onClose;

  /**
   * @param {import('kvorum').Client} etcd
   * @param {string} id
   * @param {() => void} onClose is called when the editor has closed
   */
  constructor(etcd, id, onClose) {
    this.#onClose = onClose;
    this.#button.onclick = () => this.#edit(etcd, id);
    this.#part('.cancel').onclick = () => this.cancel();
    this.#form.onkeydown = (/** @type {KeyboardEvent} */ { key, isComposing }) => {
      // In an input method, as for Japanese, Escape only ends the composition of a word.
      if (key === 'Escape' && !isComposing) this.cancel();
    };
  }

  /** Whether the editor is open, and so may have text that is not saved. */
  get hasDraft() {
    return !this.#form.hidden;
  }

  /**
   * @param {import('kvorum').KeyValue | undefined} note undefined if it has been deleted
   * @param {string | undefined} editor the holder of its lock
   * @param {boolean} isConnected
   */
  show(note, editor, isConnected) {
    // The refusal that somebody else is editing ends with that editor's lock.
    if (this.#isLocked && !editor && !this.hasDraft) this.#part('.error').textContent = '';
    this.#isLocked = Boolean(editor);
    this.#isConnected = isConnected;
    this.#part('.text').textContent = note?.value ?? 'This note has been deleted.';
    this.#part('.state').textContent = note?.pending
      ? 'Unsaved'
      : editor
        ? `${editor} is editing`
        : '';
  }

  cancel() {
    // A write that is on its way cannot be taken back.
    if (this.#form.text.readOnly) return;
    this.#editing?.abort(CANCELLED);
    this.#close();
  }

  /** Releases the lock, and keeps the user's text. @param {string} reason */
  unlock(reason) {
    this.#editing?.abort(CANCELLED);
    if (this.hasDraft) this.#fail({ message: reason });
  }

  /** @param {import('kvorum').Client} etcd @param {string} id */
  async #edit(etcd, id) {
    if (this.#editing) return this.#form.text.focus();
    if (!this.#isConnected) return this.#fail({ message: 'the lock needs a connection' });
    this.#part('.error').textContent = '';
    const { signal } = (this.#editing = new AbortController());
    try {
      await editNote(etcd, id, userName(), (text, lockLost) => {
        // Without a connection, `editNote` rejects only some seconds after the loss.
        lockLost.addEventListener('abort', () => this.#fail(lockLost.reason), { signal });
        return this.#ask(text, AbortSignal.any([signal, lockLost]));
      });
      this.#close();
    } catch (failure) {
      if (!signal.aborted) this.#fail(failure);
    } finally {
      this.#editing = undefined;
      this.#form.text.readOnly = this.#part('.cancel').disabled = false;
    }
  }

  /** @param {any} error */
  #fail({ kind, message }) {
    const reason = kind === 'LockLost' ? 'the lock was lost' : message;
    // A write that was sent may have been applied, so the user has to compare the two texts.
    const advice = 'Compare your text with the note, and select Edit to go on.';
    this.#part('.error').textContent = `Cannot edit: ${reason}. ${this.hasDraft ? advice : ''}`;
    this.#part('fieldset').disabled = true;
  }

  /**
   * Opens the editor, and waits until the user saves or deletes the note.
   *
   * @param {string} text
   * @param {AbortSignal} signal
   * @returns {Promise<string | null>}
   */
  #ask(text, signal) {
    signal.throwIfAborted();
    const [form, actions] = [this.#form, this.#part('fieldset')];
    // After a lost lock, the editor still has the user's text.
    if (!this.hasDraft) form.text.value = text;
    form.hidden = actions.disabled = false;
    form.text.focus();
    return new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      form.onsubmit = (/** @type {SubmitEvent} */ event) => {
        event.preventDefault();
        form.text.focus();
        form.text.readOnly = actions.disabled = this.#part('.cancel').disabled = true;
        resolve(event.submitter === form.erase ? null : form.text.value);
      };
    });
  }

  #close() {
    const hasFocus = this.#form.contains(document.activeElement);
    this.#form.hidden = true;
    this.#part('.error').textContent = '';
    if (hasFocus) this.#button.focus();
    this.#onClose();
  }

  /** @param {string} selector @returns {any} */
  #part(selector) {
    return this.element.querySelector(selector);
  }
}
