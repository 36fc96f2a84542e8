// The data of the application.
//
//   notes/ID           the text of a note
//   editors/ID/LEASE   the lock of a note, with the name of its editor
//   people/RANDOM      the name of a user, while a page is open

import { open } from 'kvorum';

/** @typedef {import('kvorum').Client} Client */

/** The time after which others get the lock of a page that has closed or gone offline. */
const LOCK_SECONDS = 30;

export const DIRECTORY = 'notes';

/** @param {() => Promise<string>} join returns an invitation, whenever the member needs one */
export const openNotes = (join) => open({ dir: DIRECTORY, join, offline: true, interactive: true });

/** @param {Client} etcd @param {string} user */
export const announce = (etcd, user) => etcd.present(`people/${crypto.randomUUID()}`, user);

/** @param {Client} etcd @param {string} text */
export const addNote = (etcd, text) => etcd.put(`notes/${Date.now()}-${crypto.randomUUID()}`, text);

/**
 * Locks a note, lets the user edit it, and writes the result.
 *
 * @param {Client} etcd
 * @param {string} id
 * @param {string} user
 * @param {(text: string, lockLost: AbortSignal) => Promise<string | null>} edit
 *   resolves with the new text, or with `null` to delete the note; rejects to leave it as it is
 */
export async function editNote(etcd, id, user, edit) {
  const key = `notes/${id}`;
  /** @param {import('kvorum').Held} lock */
  const work = async ({ key: lockKey, signal }) => {
    // The page's copy may lag, so read what the last editor has written.
    const { kvs } = await etcd.get(key, { signal });
    const text = await edit(kvs[0]?.value ?? '', signal);
    // The lock can be lost before the signal says so, and other clients can write without it.
    const { succeeded } = await etcd.txn(
      {
        if: [
          { key: lockKey, is: '>', version: 0 },
          { key, modRevision: kvs[0]?.modRevision ?? 0 },
        ],
        then: [text === null ? { delete: key } : { put: [key, text] }],
      },
      { signal },
    );
    if (!succeeded) throw new Error('the note has changed, or the lock was lost');
  };
  const options = { value: user, ttl: LOCK_SECONDS };
  const { acquired } = await etcd.tryLock(`editors/${id}`, work, options);
  if (!acquired) throw new Error('somebody else is editing this note');
}
