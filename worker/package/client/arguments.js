// Refuses arguments that a function does not take, such as a callback or the path of a file.

import { tagOf } from './option-types.js';

/**
 * Wraps a function that takes `count` arguments.
 *
 * @template {(...args: any[]) => any} F
 * @param {string} name
 * @param {number} count
 * @param {F} callee
 * @returns {F}
 */
export function taking(name, count, callee) {
  /** @this {unknown} @param {unknown[]} args */
  function checked(...args) {
    if (args.length <= count || !isMeant(args, count)) return callee.apply(this, args);
    const takes = ['no arguments', 'one argument'][count] ?? `${count} arguments`;
    const error = new TypeError(`${name} takes ${takes}, and was given ${args.length}`);
    if (tagOf(callee) === 'AsyncFunction') return Promise.reject(error);
    throw error;
  }
  return /** @type {F} */ (Object.defineProperty(checked, 'name', { value: name }));
}

/** Wraps the methods of an object. @template T @param {T} object @param {Record<string, number>} counts */
export function limitArguments(object, counts) {
  const methods = /** @type {any} */ (object);
  for (const [name, count] of Object.entries(counts))
    methods[name] = taking(name, count, methods[name]);
  return object;
}

/** Arrays, events and promises pass arguments to every callback. @param {any[]} args @param {number} count */
function isMeant(args, count) {
  // A function such as `release` is often a callback itself. Only these two would be missed.
  if (count === 0)
    return args.some((arg) => typeof arg === 'function' || Object.hasOwn(Object(arg), 'signal'));
  const isOfArray = typeof args[1] === 'number' && Array.isArray(args[2]);
  return (
    !isOfArray && args.slice(count).some((arg) => arg !== undefined && !(arg instanceof Event))
  );
}
