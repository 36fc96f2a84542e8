// What a guest's directory records beside its member's files. Each fact is the name of an empty
// file, so that no crash leaves half of one.
//
//   copy-ADDRESS   the member has once had all data of the cluster at this address
//   used-DIGITS    the member has had the invitation whose key ends with these digits

/**
 * @typedef {object} Files
 * @property {(dir: string) => Promise<string[]>} names
 * @property {(dir: string, name: string) => Promise<unknown>} mark
 * @property {(dir: string, name: string) => Promise<unknown>} remove
 *
 * @typedef {{ relay: string[], cluster: string, invitation?: string }} Address
 */

const COPY = /^copy-(ws.+)$/;
const USED = /^used-[0-9a-f]{6}$/;
/** The longest name of a file. */
const NAME_CHARS = 255;

/** These digits of a key are its checksum. @param {string} invitation */
const usedName = (invitation) => `used-${invitation.slice(26, 32)}`;

export class GuestDirectory {
  #files;
  #dir;
  #member;

  /** @param {Files} files @param {string} dir @param {string} member */
  constructor(files, dir, member) {
    this.#files = files;
    this.#dir = dir;
    this.#member = member;
  }

  /** The address of the cluster, if the directory has a complete copy. @returns {Promise<Address | undefined>} */
  async copy() {
    const [name] = await this.#find(COPY);
    if (!name) return undefined;
    const [relay, ...cluster] = decodeURIComponent(name.replace(COPY, '$1')).split('#');
    return { relay: [relay], cluster: cluster.join('#') };
  }

  /** @param {Address} address */
  async noteCopy({ relay, cluster, invitation }) {
    const name = `copy-${encodeURIComponent(`${relay[0]}#${cluster}`)}`;
    const known = await this.#find(COPY);
    if (known.includes(name) || name.length > NAME_CHARS) return;
    if (invitation) await this.#files.mark(this.#dir, usedName(invitation));
    await this.forgetCopy();
    await this.#files.mark(this.#dir, name);
  }

  forgetCopy() {
    return this.#remove(COPY);
  }

  /** Whether an invitation is certainly not the one by which the member has joined. @param {string} invitation */
  async isFresh(invitation) {
    const used = await this.#find(USED);
    if (used.length === 0) await this.#files.mark(this.#dir, usedName(invitation));
    return used.length > 0 && !used.includes(usedName(invitation));
  }

  /** Deletes the member's data, and keeps its name. */
  async wipe() {
    await this.forgetCopy();
    await this.#files.remove(this.#dir, this.#member);
    await this.#remove(USED);
  }

  /** Deletes all that the guest has made. */
  async clear() {
    await this.wipe();
    await this.#remove(/^joined-/);
  }

  /** @param {RegExp} pattern */
  async #find(pattern) {
    const names = await this.#files.names(this.#dir);
    return names.filter((name) => pattern.test(name) && name !== this.#member);
  }

  /** @param {RegExp} pattern */
  async #remove(pattern) {
    for (const name of await this.#find(pattern)) await this.#files.remove(this.#dir, name);
  }
}
