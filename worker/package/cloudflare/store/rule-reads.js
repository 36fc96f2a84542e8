// `readKey`, by which a rule reads keys. A rule is synchronous and the member is not. So if the
// rule reads a key that the dry run has not fetched, `readKey` throws, and the dry run and the rule
// are repeated with that key.

import { toBase64, toBytes, toText } from '../../client/bytes.js';
import { Code, EtcdError } from '../../client/error.js';
import { FLAG } from '../../client/option-types.js';
import { checkOptions } from '../../client/options.js';
import { exactText } from '../../client/text.js';
import { bytesOf } from './calls.js';

/** The most keys that a rule may read for one write. */
const READS_MAX = 32;

/**
 * The reads of the rule that runs now.
 *
 * @type {RuleReads | undefined}
 */
let current;

/** @param {string | Uint8Array} key @param {{ bytes?: boolean }} options */
export function readKey(key, options = {}) {
  if (!current) throw new TypeError('readKey works only within the function allow of a Store');
  checkOptions('readKey', options, { bytes: FLAG });
  const bytes = toBytes(key);
  const value = bytes.length > 0 ? current.read(toBase64(bytes)) : undefined;
  return value && !options.bytes ? exactText(toText(bytes), value) : value;
}

/** The keys that a rule reads for one write. All keys are in base64. */
export class RuleReads {
  /** @type {Set<string>} */
  #wanted = new Set();
  /** @type {Map<string, { value?: string } | undefined>} */
  #found = new Map();

  /**
   * Whether the rule has read a key that the dry run has not fetched. Its verdict must then be
   * ignored.
   */
  get isIncomplete() {
    return this.#wanted.size > this.#found.size;
  }

  /** The keys for the next dry run. */
  keys() {
    if (this.#wanted.size <= READS_MAX) return [...this.#wanted];
    throw new EtcdError(
      Code.InvalidArgument,
      `kvorum: the store's rule reads more than ${READS_MAX} keys for this write; nothing was written`,
    );
  }

  /**
   * Runs the rule.
   *
   * @param {Array<{ kvs: object[] }>} results the dry run's results, which begin with those for
   *   `keys()`
   * @param {() => void} judge
   */
  during(results, judge) {
    this.#found = new Map(this.keys().map((key, index) => [key, results[index].kvs[0]]));
    current = this;
    try {
      judge();
    } finally {
      current = undefined;
    }
  }

  /** @param {string} key */
  read(key) {
    this.#wanted.add(key);
    if (!this.#found.has(key)) throw new Error('kvorum: the rule is called again with this key');
    const pair = this.#found.get(key);
    return pair && bytesOf(pair.value);
  }
}
