// Refuses arguments that a function does not take, such as a callback or the path of a file.

import { tagOf } from './option-types.js';

/**
 * Wraps a function so that it fails if the caller passes more than `count` arguments.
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

/**
 * Applies `taking` to the methods of an object. `counts` has the number of arguments of each.
 *
 * @template T
 * @param {T} object
 * @param {Record<string, number>} counts
 */
export function limitArguments(object, counts) {
  const methods = /** @type {any} */ (object);
  for (const [name, count] of Object.entries(counts))
    methods[name] = taking(name, count, methods[name]);
  return object;
}

/**
 * Whether the caller has passed the surplus arguments on purpose. Array methods, events and
 * promises pass arguments to every callback, and those must not cause an error.
 *
 * @param {any[]} args
 * @param {number} count
 */
function isMeant(args, count) {
  // A function without parameters, such as `release`, is often used as a callback. So only a
  // function or a `signal` is refused, because the caller would rely on its effect.
  if (count === 0)
    return args.some((arg) => typeof arg === 'function' || Object.hasOwn(Object(arg), 'signal'));
  const isOfArray = typeof args[1] === 'number' && Array.isArray(args[2]);
  return (
    !isOfArray && args.slice(count).some((arg) => arg !== undefined && !(arg instanceof Event))
  );
}
