// What a guest's directory records beside its member's files. Each fact is the name of an empty
// file, so that no crash leaves half of one.
//
//   joined-NAME    the member's name; its folder is NAME, or NAME~2, NAME~3… if that one is kept
//   copy-ADDRESS   the member has once had all data of the cluster at this address
//   used-DIGITS    the member has had the invitation whose key ends with these digits
//   deleting-copy  the member's folder may be incomplete, and has to go
//   newer-changes  a cluster that was forced or rolled back has removed the member
//   FOLDER~kept    the folder has the copy of an earlier member, of which nothing is to be lost
//
// A directory with a used invitation and no member's folder is that of a member that was removed.

import { memberName, partsOfName } from '../client/member-names.js';

/**
 * @typedef {object} Files
 * @property {(dir: string) => Promise<string[]>} names
 * @property {(dir: string, name: string) => Promise<unknown>} mark
 * @property {(dir: string, name: string) => Promise<unknown>} remove
 * @property {(dir: string, work: () => Promise<void>) => Promise<void>} [guardAgainstPageCache] keeps `work` from
 *   changing files after a stay in the back-forward cache
 *
 * @typedef {{ relay: string[], cluster: string, invitation?: string, user?: string }} Address
 */

const JOINED = /^joined-(.+)$/;
const COPY = /^copy-(ws.+)$/;
const USED = /^used-[0-9a-f]{6}$/;
const NEWER = /^newer-changes$/;
const DELETING = 'deleting-copy';
const KEPT = '~kept';
/** The longest name of a file. */
const NAME_CHARS = 255;

/**
 * These digits of a key are its checksum.
 *
 * @param {string} invitation
 */
const usedName = (invitation) => `used-${invitation.slice(26, 32)}`;

/**
 * The folder that a member has among these files, if it has begun.
 *
 * @param {string[]} names
 * @param {string} member
 */
const folderOf = (names, member) =>
  names.find(
    (name) =>
      (name === member || name.replace(/~\d+$/, '') === member) && !names.includes(name + KEPT),
  );

/** @param {string[]} names @param {string} member */
function newFolder(names, member) {
  for (let number = 1; ; number += 1) {
    const folder = number === 1 ? member : `${member}~${number}`;
    if (!names.includes(folder + KEPT)) return folder;
  }
}

/**
 * The name that a directory with these files records, and that member's folder if it has begun.
 *
 * @param {string[]} names
 */
function recordedIn(names) {
  const recorded = names.flatMap((file) => JOINED.exec(file)?.[1] ?? []);
  const begun = recorded.find((name) => folderOf(names, name));
  return { name: begun ?? recorded.at(0), folder: begun && folderOf(names, begun) };
}

/**
 * The name for a new member that follows an invitation. It must fit a member that the directory has.
 *
 * @param {Files} files
 * @param {string | undefined} dir
 * @param {string | undefined} wanted
 */
export async function chooseName(files, dir, wanted) {
  const fresh = wanted ?? `guest-${crypto.getRandomValues(new Uint32Array(1))[0].toString(16)}`;
  if (dir === undefined) return fresh;
  const names = await files.names(dir);
  const { name, folder } = recordedIn(names);
  if (name === undefined) {
    if (names.length > 0) throw new Error(`${dir} holds a cluster of its own: choose another one`);
    await files.mark(dir, `joined-${fresh}`);
  }
  if (name === undefined || !folder) return fresh;
  if (wanted !== undefined && wanted !== name && wanted !== partsOfName(name).device)
    throw new Error(`${dir} is that of member ${name}, and not of ${wanted}`);
  return wanted ?? partsOfName(name).device;
}

/**
 * The name of a new member with this invitation.
 *
 * @param {string} name
 * @param {Address} address
 */
export const labelled = (name, { user }) =>
  user === undefined ? name : memberName(user, partsOfName(name).device);

export class GuestDirectory {
  #files;
  #dir;

  /** @param {Files} files @param {string} dir */
  constructor(files, dir) {
    this.#files = files;
    this.#dir = dir;
  }

  /**
   * Returns the name and the folder of the member that has begun here. If there is none, records
   * this one.
   *
   * @param {string} name
   */
  async claim(name) {
    const names = await this.#files.names(this.#dir);
    const { name: recorded, folder } = recordedIn(names);
    if (recorded !== undefined && folder) return { name: recorded, folder };
    await this.#files.mark(this.#dir, `joined-${name}`);
    await this.#remove(JOINED, `joined-${name}`);
    return { name, folder: newFolder(names, name) };
  }

  /**
   * The address of the cluster, if the directory has a complete copy.
   *
   * @returns {Promise<Address | undefined>}
   */
  async copy() {
    const [name] = await this.#find(COPY);
    if (!name) return undefined;
    const [relay, ...cluster] = decodeURIComponent(name.replace(COPY, '$1')).split('#');
    return { relay: [relay], cluster: cluster.join('#') };
  }

  /** @param {Address} address */
  async recordCopy({ relay, cluster, invitation }) {
    const name = `copy-${encodeURIComponent(`${relay[0]}#${cluster}`)}`;
    const known = await this.#find(COPY);
    if (known.includes(name) || name.length > NAME_CHARS) return;
    if (invitation) await this.#files.mark(this.#dir, usedName(invitation));
    await this.#remove(COPY);
    await this.#files.mark(this.#dir, name);
  }

  /**
   * Whether an invitation is certainly not the one by which the member has joined.
   *
   * @param {string} invitation
   */
  async isFresh(invitation) {
    const used = await this.#find(USED);
    return used.length > 0 && !used.includes(usedName(invitation));
  }

  /**
   * Records an invitation as the one that the member has used, unless the directory has one.
   *
   * @param {string} invitation
   */
  async presumeUsed(invitation) {
    if ((await this.#find(USED)).length === 0)
      await this.#files.mark(this.#dir, usedName(invitation));
  }

  async hasNewerChanges() {
    return (await this.#find(NEWER)).length > 0;
  }

  /** @param {boolean} hasThem */
  async recordNewerChanges(hasThem) {
    await (hasThem ? this.#files.mark(this.#dir, 'newer-changes') : this.#remove(NEWER));
  }

  async isOfRemovedMember() {
    const { folder } = recordedIn(await this.#files.names(this.#dir));
    return !folder && (await this.#find(USED)).length > 0;
  }

  /** Deletes the member's data, and keeps the record of its invitations. */
  deleteCopy() {
    return this.#guardAgainstPageCache(async () => {
      // A full disk must not prevent the deletion.
      await this.#files.mark(this.#dir, DELETING).catch(() => {});
      await this.#remove(COPY);
      await this.#remove(NEWER);
      const { folder } = recordedIn(await this.#files.names(this.#dir));
      if (folder) await this.#files.remove(this.#dir, folder);
      await this.#files.remove(this.#dir, DELETING);
    });
  }

  /** Gives up the member's data like `deleteCopy`, but leaves its folder as it is. */
  setCopyAside() {
    return this.#guardAgainstPageCache(async () => {
      await this.#remove(COPY);
      const { folder } = recordedIn(await this.#files.names(this.#dir));
      if (!folder) return;
      await this.#files.mark(this.#dir, folder + KEPT);
      console.warn(
        `kvorum: the cluster no longer has this member, and may lack some of its changes. Its copy is kept in ${this.#dir}/${folder}`,
      );
    });
  }

  /** Completes a deletion that a crash has cut off. */
  async recover() {
    const names = await this.#files.names(this.#dir);
    if (names.includes(DELETING) && recordedIn(names).name !== DELETING) await this.deleteCopy();
  }

  /** Deletes the member's data, which frees the directory for a member with any invitation. */
  wipe() {
    return this.#guardAgainstPageCache(async () => {
      await this.deleteCopy();
      await this.#remove(USED);
    });
  }

  /** Deletes all that the guest has made. */
  clear() {
    return this.#guardAgainstPageCache(async () => {
      await this.wipe();
      for (const mark of await this.#find(/~kept$/)) {
        await this.#files.remove(this.#dir, mark.slice(0, -KEPT.length));
        await this.#files.remove(this.#dir, mark);
      }
      await this.#remove(JOINED);
    });
  }

  /** @param {() => Promise<void>} work */
  #guardAgainstPageCache(work) {
    return this.#files.guardAgainstPageCache?.(this.#dir, work) ?? work();
  }

  /** @param {RegExp} pattern */
  async #find(pattern) {
    const names = await this.#files.names(this.#dir);
    return names.filter((name) => pattern.test(name) && !names.includes(`joined-${name}`));
  }

  /** @param {RegExp} pattern @param {string} [kept] */
  async #remove(pattern, kept) {
    for (const name of await this.#find(pattern))
      if (name !== kept) await this.#files.remove(this.#dir, name);
  }
}
