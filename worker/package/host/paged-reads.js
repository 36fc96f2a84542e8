// The revisions at which clients read ranges in pages, as `list()` does. The upkeep spares them, so
// that a loop can rewrite what it lists. No client says when it gives up a listing, so each page pins
// its revision only until requests of a few times its size have followed.

import { decode } from '../client/decode.js';
import { Reader } from '../client/wire.js';

const PATHS = ['/v3/kv/range', '/etcdserverpb.KV/Range'];
const [LIMIT_FIELD, REVISION_FIELD] = [3, 4];
/** A pin lasts for so many bytes of requests, and for so many times the size of its page. */
const [PIN_BYTES, PIN_PAGES] = [1024 * 1024, 4];

export class PagedReads {
  /** @type {Map<number, number>} The revision of each limited read in flight, by ID; 0 for the newest. */
  #asked = new Map();
  /** @type {Map<number, number>} For each pinned revision, the `#requestBytes` at which it is free. */
  #pins = new Map();
  #requestBytes = 0;

  /** The oldest revision at which a further page may be read, or `Infinity`. */
  oldest() {
    let oldest = Infinity;
    for (const [revision, end] of this.#pins) {
      if (end < this.#requestBytes) this.#pins.delete(revision);
      else oldest = Math.min(oldest, revision);
    }
    return oldest;
  }

  /** @param {any} message from a client */
  noteRequest({ type, id, path, request }) {
    const before = this.#requestBytes;
    this.#requestBytes += request?.length ?? 0;
    // Pins are also freed in a store that never has to compact.
    if (Math.floor(before / PIN_BYTES) < Math.floor(this.#requestBytes / PIN_BYTES)) this.oldest();
    if (type === 'cancel') this.#asked.delete(id);
    if (!PATHS.includes(path)) return;
    try {
      const { limit, revision } = typeof request === 'string' ? JSON.parse(request) : read(request);
      if (limit > 0) this.#asked.set(id, Number(revision ?? 0));
    } catch {
      // The member refuses a malformed request.
    }
  }

  /** @param {any} message from the host */
  noteAnswer({ id, code, text, bytes }) {
    const asked = this.#asked.get(id) ?? 0;
    if (!this.#asked.delete(id) || code) return;
    const page = bytes ? decode('get', bytes, { asBytes: true }) : JSON.parse(text);
    if (!page.more) return;
    const revision = asked > 0 ? asked : Number((page.header ?? page).revision);
    const end = this.#requestBytes + PIN_BYTES + PIN_PAGES * (bytes ?? text).length;
    this.#pins.set(revision, Math.max(end, this.#pins.get(revision) ?? 0));
  }
}

/** @param {Uint8Array} request a `RangeRequest` */
function read(request) {
  const reader = new Reader(request);
  const fields = { limit: 0, revision: 0 };
  for (let field; (field = reader.next(request.length));) {
    if (field === LIMIT_FIELD) fields.limit = reader.integer();
    else if (field === REVISION_FIELD) fields.revision = reader.integer();
    else reader.skip();
  }
  return fields;
}
