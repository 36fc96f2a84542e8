// What a guest's directory records beside its member's files. Each fact is the name of an empty
// file, so that no crash leaves half of one.
//
//   joined-NAME    the member's name, which is also that of its folder
//   copy-ADDRESS   the member has once had all data of the cluster at this address
//   used-DIGITS    the member has had the invitation whose key ends with these digits
//   deleting-copy  the member's folder may be incomplete, and has to go
//   newer-changes  a cluster that was forced or rolled back has removed the member
//
// A directory with a used invitation and no member's folder is that of a member that was removed.

import { memberName, partsOfName } from '../client/member-names.js';

/**
 * @typedef {object} Files
 * @property {(dir: string) => Promise<string[]>} names
 * @property {(dir: string, name: string) => Promise<unknown>} mark
 * @property {(dir: string, name: string) => Promise<unknown>} remove
 *
 * @typedef {{ relay: string[], cluster: string, invitation?: string, user?: string }} Address
 */

const JOINED = /^joined-(.+)$/;
const COPY = /^copy-(ws.+)$/;
const USED = /^used-[0-9a-f]{6}$/;
const NEWER = /^newer-changes$/;
const DELETING = 'deleting-copy';
/** The longest name of a file. */
const NAME_CHARS = 255;

/**
 * These digits of a key are its checksum.
 *
 * @param {string} invitation
 */
const usedName = (invitation) => `used-${invitation.slice(26, 32)}`;

/**
 * The name that a directory with these files records, and whether that member has begun.
 *
 * @param {string[]} names
 */
function recordedIn(names) {
  const recorded = names.flatMap((file) => JOINED.exec(file)?.[1] ?? []);
  const begun = recorded.find((name) => names.includes(name));
  return { name: begun ?? recorded.at(0), hasBegun: begun !== undefined };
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
  const { name, hasBegun } = recordedIn(names);
  if (name === undefined) {
    if (names.length > 0) throw new Error(`${dir} holds a cluster of its own: choose another one`);
    await files.mark(dir, `joined-${fresh}`);
  }
  if (name === undefined || !hasBegun) return fresh;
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
   * Returns the name of the member that has begun here. If there is none, records this one.
   *
   * @param {string} name
   */
  async claim(name) {
    const recorded = recordedIn(await this.#files.names(this.#dir));
    if (recorded.name !== undefined && recorded.hasBegun) return recorded.name;
    await this.#files.mark(this.#dir, `joined-${name}`);
    await this.#remove(JOINED, `joined-${name}`);
    return name;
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
    const { hasBegun } = recordedIn(await this.#files.names(this.#dir));
    return !hasBegun && (await this.#find(USED)).length > 0;
  }

  /** Deletes the member's data, and keeps the record of its invitations. */
  async deleteCopy() {
    // A full disk must not prevent the deletion.
    await this.#files.mark(this.#dir, DELETING).catch(() => {});
    await this.#remove(COPY);
    await this.#remove(NEWER);
    const { name, hasBegun } = recordedIn(await this.#files.names(this.#dir));
    if (name !== undefined && hasBegun) await this.#files.remove(this.#dir, name);
    await this.#files.remove(this.#dir, DELETING);
  }

  /** Completes a deletion that a crash has cut off. */
  async recover() {
    const names = await this.#files.names(this.#dir);
    if (names.includes(DELETING) && recordedIn(names).name !== DELETING) await this.deleteCopy();
  }

  /** Deletes the member's data, which frees the directory for a member with any invitation. */
  async wipe() {
    await this.deleteCopy();
    await this.#remove(USED);
  }

  /** Deletes all that the guest has made. */
  async clear() {
    await this.wipe();
    await this.#remove(JOINED);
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
