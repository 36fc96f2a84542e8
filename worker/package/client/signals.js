// Combines abort signals. `AbortSignal.any` would do, but Node keeps an entry on each source for as long
// as that lives, so a client's own signal would grow with every call.

/** @typedef {(AbortSignal | undefined)[]} Sources */

/** @type {WeakMap<AbortSignal, Set<() => void>>} Node warns of many listeners, so each source has one. */
const dependents = new WeakMap();

/** @param {AbortSignal} source */
function dependentsOf(source) {
  let all = dependents.get(source);
  if (all) return all;
  dependents.set(source, (all = new Set()));
  source.addEventListener('abort', () => all.forEach((abort) => abort()));
  return all;
}

/**
 * Returns a signal that is aborted with the first of its sources. They refer to it until then, or until
 * `unlink` is called.
 *
 * @param {Sources} given
 */
export function linkSignals(given) {
  const sources = given.filter((source) => source !== undefined);
  const controller = new AbortController();
  const unlink = () => sources.forEach((source) => dependents.get(source)?.delete(abort));
  const abort = () => {
    unlink();
    controller.abort(sources.find((source) => source.aborted)?.reason);
  };
  if (sources.some((source) => source.aborted)) abort();
  else for (const source of sources) dependentsOf(source).add(abort);
  return { signal: controller.signal, unlink };
}

/** Like `linkSignals`, where a source is certain to be aborted when the work ends. @param {Sources} sources */
export const anySignal = (sources) => linkSignals(sources).signal;

/**
 * Does some work with a signal that is aborted with the first of its sources.
 *
 * @template T
 * @param {Sources} sources
 * @param {(signal: AbortSignal) => Promise<T>} work
 */
export async function withSignals(sources, work) {
  const { signal, unlink } = linkSignals(sources);
  try {
    return await work(signal);
  } finally {
    unlink();
  }
}
