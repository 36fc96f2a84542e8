// The options of the functions that run members.

import { LOGIN } from '../client/known-options.js';
import {
  ADDRESS,
  BYTES,
  CHECKED_LATER,
  FLAG,
  FUNCTION,
  NUMBER,
  OBJECT,
  RESTORED_USERS,
  TEXT,
  either,
  optionType,
  protecting,
} from '../client/option-types.js';

export const WASM = either(
  ADDRESS,
  BYTES,
  optionType('a compiled module', (value) => value instanceof WebAssembly.Module),
);
/** @param {string} name */
const someText = (name) => optionType(name, (value) => TEXT.has(value) && value !== '');

export const DIRECTORY = someText('the path of a directory');
const LINK = optionType('an invitation link', (value) => ADDRESS.has(value) && value !== '');
export const QUOTA = optionType(
  'a number of bytes',
  (value) => Number.isSafeInteger(value) && value > 0,
);
export const CLOCK = optionType('a Clock of this package: new Clock()', (value) =>
  FUNCTION.has(value?.advanceUntil),
);

/** Those that `open` and `openStore` have in common. */
export const MEMBER_OPTIONS = {
  ...LOGIN,
  token: TEXT,
  dir: DIRECTORY,
  persist: FLAG,
  quotaBytes: QUOTA,
  wasm: WASM,
  thread: ADDRESS,
  threads: FLAG,
};

export const OPEN_OPTIONS = {
  ...MEMBER_OPTIONS,
  dir: protecting(DIRECTORY, 'to keep the data in memory'),
  members: CHECKED_LATER,
  join: protecting(either(LINK, FUNCTION), 'to start a new cluster'),
  joining: OBJECT,
  name: TEXT,
  offline: FLAG,
  interactive: FLAG,
  listen: ADDRESS,
  follow: protecting(either(someText('a URL'), OBJECT), 'to start a cluster of its own'),
  archive: protecting(either(someText('a URL or a path'), OBJECT), 'to have no archive'),
  seed: NUMBER,
  clock: CLOCK,
};

export const ARCHIVE_OPTIONS = {
  url: CHECKED_LATER,
  interval: TEXT,
  keep: TEXT,
  key: protecting(CHECKED_LATER, 'to write the archive in the clear'),
  restore: CHECKED_LATER,
  restoreUsers: RESTORED_USERS,
};
