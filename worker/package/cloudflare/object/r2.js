// Archive storage in a Cloudflare R2 bucket, accessed through its Worker binding. The methods are
// those of `Storage` in crates/copies/sidecar/src/archive/storage.rs.

/**
 * @typedef {{ objects: { key: string }[], delimitedPrefixes: string[], cursor?: string }} Listing
 *
 * @typedef {object} Bucket the methods of `R2Bucket` that are used here
 * @property {(key: string, bytes: Uint8Array, options?: object) => Promise<object | null>} put
 * @property {(key: string) => Promise<{ arrayBuffer(): Promise<ArrayBuffer> } | null>} get
 * @property {(key: string) => Promise<void>} delete
 * @property {(options: object) => Promise<Listing>} list
 */

/** The number of names after which a listing of objects may stop: `LIST_PAGE` of the sidecar. */
const LIST_PAGE = 1000;

/**
 * Lets the sidecar repeat a request. A binding has no credentials or address that could be wrong,
 * so its errors are those of a busy or failing service.
 *
 * @param {Error} cause
 * @returns {never}
 */
function transient(cause) {
  throw Object.assign(new Error(cause.message, { cause }), { name: 'TransientError' });
}

export class R2 {
  /** @type {Bucket} */
  #bucket;
  #prefix;

  /**
   * @param {string} url `r2://BINDING/PREFIX`
   * @param {Record<string, any>} env
   */
  constructor(url, env) {
    const [binding, ...prefix] = url.slice('r2://'.length).split('/').filter(Boolean);
    if (!env[binding]?.put)
      throw new Error(`ARCHIVE names ${binding}, and r2_buckets has no such binding`);
    this.#bucket = env[binding];
    this.#prefix = prefix.map((part) => `${part}/`).join('');
  }

  /** @param {string} name @param {Uint8Array} bytes */
  async create(name, bytes) {
    const onlyIf = new Headers({ 'If-None-Match': '*' });
    return (
      (await this.#bucket.put(this.#prefix + name, bytes, { onlyIf }).catch(transient)) !== null
    );
  }

  /** @param {string} name @param {Uint8Array} bytes */
  async write(name, bytes) {
    await this.#bucket.put(this.#prefix + name, bytes).catch(transient);
  }

  /** @param {string} name */
  async read(name) {
    const object = await this.#bucket.get(this.#prefix + name).catch(transient);
    if (!object) throw new Error('there is no such object');
    return object.arrayBuffer().catch(transient);
  }

  /** @param {string} name */
  async remove(name) {
    await this.#bucket.delete(this.#prefix + name).catch(transient);
  }

  /** @param {string} directory @param {string} after */
  async list(directory, after) {
    const options = {
      prefix: `${this.#prefix}${directory}/`,
      ...(after && { startAfter: this.#prefix + after }),
    };
    return this.#list(options, ({ objects }) => objects.map(({ key }) => key), LIST_PAGE);
  }

  async directories() {
    const names = await this.#list(
      { prefix: this.#prefix, delimiter: '/' },
      (page) => page.delimitedPrefixes,
    );
    return names.map((name) => name.slice(0, -1));
  }

  /** @param {object} options @param {(page: Listing) => string[]} namesOf */
  async #list(options, namesOf, enough = Infinity) {
    let page = await this.#bucket.list(options).catch(transient);
    const names = namesOf(page);
    while (page.cursor && names.length < enough) {
      page = await this.#bucket.list({ ...options, cursor: page.cursor }).catch(transient);
      names.push(...namesOf(page));
    }
    return names.map((name) => name.slice(this.#prefix.length));
  }
}
