// The types that an option can have. Each has a name for error messages.

/** @typedef {{ name: string, has(value: any): boolean, without?: string }} OptionType */

/** @param {string} name @param {OptionType['has']} has @returns {OptionType} */
export const optionType = (name, has) => ({ name, has });

/** @param {OptionType[]} types */
export const either = (...types) =>
  optionType(types.map(({ name }) => name).join(', or '), (value) =>
    types.some(({ has }) => has(value)),
  );

/**
 * The type of an option that protects data. It may be left out, but not be undefined, as it is when
 * it comes from a variable that is not set.
 *
 * @param {OptionType} type
 * @param {string} without what leaving it out does
 * @returns {OptionType}
 */
export const protecting = (type, without) => ({ ...type, without });

/**
 * The tag of an object, such as `Map`. Unlike `instanceof`, it also works across realms.
 *
 * @param {unknown} value
 */
export const tagOf = (value) => Object.prototype.toString.call(value).slice(8, -1);

/**
 * Whether a value is an object whose contents are its properties, unlike a `Map` or a promise.
 *
 * @param {unknown} value
 */
export const hasFields = (value) => ['Object', 'Module'].includes(tagOf(value));

export const FLAG = optionType('true or false', (value) => typeof value === 'boolean');
export const TEXT = optionType('a text', (value) => typeof value === 'string');
export const INTEGER = optionType('a whole number', Number.isSafeInteger);
export const NUMBER = optionType('a number', Number.isFinite);
export const FUNCTION = optionType('a function', (value) => typeof value === 'function');
export const LIST = optionType('an array', Array.isArray);
export const OBJECT = optionType('an object', hasFields);
export const ADDRESS = either(
  TEXT,
  optionType('a URL', (value) => tagOf(value) === 'URL'),
);
export const BYTES = optionType(
  'bytes',
  (value) => ArrayBuffer.isView(value) || tagOf(value) === 'ArrayBuffer',
);
export const DATA = either(TEXT, BYTES);
export const SIGNAL = optionType(
  'an AbortSignal, such as AbortSignal.timeout(5000)',
  (value) => typeof value?.addEventListener === 'function' && 'aborted' in value,
);

/** Whose users a restore from an archive takes. */
export const RESTORED_USERS = /* @__PURE__ */ optionType("'newest' or 'moment'", (value) =>
  ['newest', 'moment'].includes(value),
);

/** Accepts any value, for an option that its function checks itself, with a more specific error. */
export const CHECKED_LATER = optionType('anything', () => true);
