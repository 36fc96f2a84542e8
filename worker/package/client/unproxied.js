// Keeps the package's objects out of the proxies of Vue, Pinia and their like, through which a method
// cannot reach its private fields.

/**
 * Gives the instances of a class a tag of their own, as built-in objects have. Vue wraps only
 * objects with the tag `Object` and collections, and Pinia's `$patch` merges only the former:
 * `targetTypeMap` in https://github.com/vuejs/core/blob/main/packages/reactivity/src/reactive.ts
 *
 * @param {{ prototype: object }} type
 * @param {string} tag
 */
export function keepUnproxied({ prototype }, tag) {
  Object.defineProperty(prototype, Symbol.toStringTag, { value: tag, configurable: true });
}
