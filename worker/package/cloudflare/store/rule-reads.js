// `readKey`: the reads of a rule. A rule is synchronous and the member is not, so a read of a key that
// the dry run lacks ends the call. The dry run is then repeated with that key, and the rule too.

import { toBase64, toBytes, toText } from '../../client/bytes.js';
import { Code, EtcdError } from '../../client/error.js';
import { FLAG } from '../../client/option-types.js';
import { checkOptions } from '../../client/options.js';
import { bytesOf } from './calls.js';

/** The keys that a rule may read for one write. */
const READS_MAX = 32;

/** @type {RuleReads | undefined} The reads of the rule that runs now. */
let current;

/** @param {string | Uint8Array} key @param {{ bytes?: boolean }} options */
export function readKey(key, options = {}) {
  if (!current) throw new TypeError('readKey works only within the function allow of a Store');
  checkOptions('readKey', options, { bytes: FLAG });
  const bytes = toBytes(key);
  const value = bytes.length > 0 ? current.read(toBase64(bytes)) : undefined;
  return value && !options.bytes ? toText(value) : value;
}

/** The keys that a rule reads for one write. All keys are in base64. */
export class RuleReads {
  /** @type {Set<string>} */
  #wanted = new Set();
  /** @type {Map<string, { value?: string } | undefined>} */
  #found = new Map();

  /** Whether the rule has asked for a key that the dry run lacks. Its verdict is then void. */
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

  /** Runs the rule. @param {Array<{ kvs: object[] }>} results begin with those of `keys` @param {() => void} judge */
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
