// Reads the options of a store from the Worker's variables, and checks them.

import {
  CHECKED_LATER,
  FLAG,
  OBJECT,
  TEXT,
  either,
  hasFields,
  optionType,
  protecting,
} from '../../client/option-types.js';
import { checkOptions, plainOptions, shown } from '../../client/options.js';
import { historyOf, milliseconds } from '../../host/history.js';
import { QUOTA_MAX_BYTES } from '../object/limits.js';
import { checkPrefix } from './calls.js';

/** @import { OptionTypes } from '../../client/options.js' */
/** @import { ArchiveOptions, StoreOptions } from '../index.js' */

/** @typedef {ReturnType<typeof settingsOf>} Settings */

/** @type {Record<string, boolean>} */
const FLAGS = { true: true, false: false };
const REACTIONS_MAX = 16;

const TYPES = {
  quotaBytes: CHECKED_LATER,
  history: CHECKED_LATER,
  compactWhenFull: FLAG,
  archive: either(
    OBJECT,
    optionType('false', (value) => value === false),
  ),
  allow: CHECKED_LATER,
  on: CHECKED_LATER,
  onFailure: CHECKED_LATER,
};
const ARCHIVE_TYPES = {
  url: protecting(TEXT, 'to use STORE_ARCHIVE'),
  interval: CHECKED_LATER,
  keep: TEXT,
  key: protecting(TEXT, 'to use STORE_ARCHIVE_KEY, or without that no encryption'),
  required: FLAG,
};

/** @param {Record<string, any>} env @returns {StoreOptions} */
export function optionsOfVariables(env) {
  const { value, flag, numeric } = readerOf(env);
  return defined({
    quotaBytes: numeric('QUOTA_BYTES'),
    history: numeric('HISTORY'),
    compactWhenFull: flag('COMPACT_WHEN_FULL'),
    archive: value('ARCHIVE') && archiveOfVariables(env),
  });
}

/** @param {Record<string, any>} env @returns {ArchiveOptions} */
function archiveOfVariables(env) {
  const { value, flag } = readerOf(env);
  return defined({
    url: value('ARCHIVE'),
    interval: value('ARCHIVE_INTERVAL'),
    keep: value('ARCHIVE_KEEP'),
    // An empty key stays, so that an upload refuses it.
    key: env.STORE_ARCHIVE_KEY ?? undefined,
    required: flag('ARCHIVE_REQUIRED'),
  });
}

/** @param {Record<string, any>} env */
function readerOf(env) {
  const value = (/** @type {string} */ name) => env[`STORE_${name}`] || undefined;
  const flag = (/** @type {string} */ name) => FLAGS[env[`STORE_${name}`]] ?? value(name);
  const numeric = (/** @type {string} */ name) =>
    /^\d+$/.test(value(name)) ? Number(value(name)) : value(name);
  return { value, flag, numeric };
}

/** @param {object} options @returns {any} */
const defined = (options) =>
  Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));

/**
 * Lays the options of a class over the Worker's variables, so that what a class leaves out turns no
 * protection off. It checks nothing.
 *
 * @param {StoreOptions} own
 * @param {Record<string, any>} env
 * @returns {StoreOptions}
 */
export function overVariables(own, env) {
  if (!hasFields(own)) return own;
  const options = over(own, optionsOfVariables(env), TYPES);
  const { archive } = options;
  if (!hasFields(archive)) return options;
  return { ...options, archive: over(archive, archiveOfVariables(env), ARCHIVE_TYPES) };
}

/** @param {any} own @param {object} variables @param {OptionTypes} types */
function over(own, variables, types) {
  const options = { ...plainOptions('a Store', own, types) };
  for (const [name, value] of Object.entries(variables)) {
    const isRefusedLater = name in options && types[name].without;
    if (options[name] === undefined && !isRefusedLater) options[name] = value;
  }
  return options;
}

/**
 * Checks the options, and fills in the defaults.
 *
 * @param {StoreOptions} given
 */
export function settingsOf(given) {
  if (given instanceof Promise)
    throw new TypeError('the method options of a Store must not be async');
  const options = checkOptions('a Store', given, TYPES);
  const {
    quotaBytes = QUOTA_MAX_BYTES,
    history = '24h',
    compactWhenFull = false,
    archive,
  } = options;
  if (!Number.isSafeInteger(quotaBytes) || quotaBytes < 1 || quotaBytes > QUOTA_MAX_BYTES) {
    throw new RangeError(
      `a store's quota is a number of bytes up to ${QUOTA_MAX_BYTES}, and not ${shown(quotaBytes)}`,
    );
  }
  return {
    limits: { quotaBytes, compactWhenFull, ...historyOf(history) },
    history,
    archive: archive ? archiveOf(archive) : undefined,
    ...functionsOf(options),
  };
}

/** @param {StoreOptions} options */
function functionsOf(options) {
  const { allow, on = {}, onFailure } = options;
  // Refuse `allow: undefined` too. It may come from a misspelt method name, and would silently
  // leave the store without its rule.
  if ('allow' in options && typeof allow !== 'function')
    throw new TypeError(`a store's allow is a function, and not ${shown(allow)}`);
  if ('onFailure' in options && typeof onFailure !== 'function')
    throw new TypeError(`a store's onFailure is a function, and not ${shown(onFailure)}`);
  const isPlain = on && [Object.prototype, null].includes(Object.getPrototypeOf(on));
  const reactions = isPlain ? Object.entries(on) : [];
  if (!isPlain || reactions.some(([, handler]) => typeof handler !== 'function'))
    throw new TypeError("a store's on has a function for each prefix, such as { 'jobs/': run }");
  if (reactions.length > REACTIONS_MAX)
    throw new RangeError(`a store has at most ${REACTIONS_MAX} reactions`);
  for (const [prefix] of reactions) checkPrefix('the prefix of a reaction', prefix);
  return { allow, reactions, onFailure };
}

/** @param {ArchiveOptions} archive */
function archiveOf(archive) {
  checkOptions("a store's archive", archive, ARCHIVE_TYPES);
  const { url, interval = '1m', keep, key, required = true } = archive;
  if (!/^(r2|s3):\/\/[^/]/.test(url))
    throw new TypeError("a store's archive is r2://BINDING/PREFIX or s3://BUCKET/PREFIX");
  const intervalMs = milliseconds(interval);
  if (!intervalMs)
    throw new RangeError(
      `the interval of a store's archive is a time such as '1m', and not ${shown(interval)}`,
    );
  return { url, intervalMs, keep, key, required };
}
