// Combines abort signals. `AbortSignal.any` would leak: Node keeps an entry on each source for as
// long as the source lives, so a client's own signal would grow with every call.

/** @typedef {(AbortSignal | undefined)[]} Sources */

/**
 * The dependents of each source. They share one listener, because Node warns if a signal has many.
 *
 * @type {WeakMap<AbortSignal, { aborts: Set<() => void>, listener: () => void }>}
 */
const dependents = new WeakMap();

/** @param {AbortSignal} source @param {() => void} abort */
function addDependent(source, abort) {
  const known = dependents.get(source);
  if (known) {
    known.aborts.add(abort);
    return;
  }
  const aborts = new Set([abort]);
  const listener = () => aborts.forEach((each) => each());
  dependents.set(source, { aborts, listener });
  source.addEventListener('abort', listener);
}

/**
 * Removes a dependent, and with the last one the listener. That matters because a runtime keeps a
 * signal of `AbortSignal.timeout` or `AbortSignal.any` in memory while it has a listener.
 *
 * @param {AbortSignal} source
 * @param {() => void} abort
 */
function removeDependent(source, abort) {
  const known = dependents.get(source);
  if (!known?.aborts.delete(abort) || known.aborts.size > 0) return;
  dependents.delete(source);
  source.removeEventListener('abort', known.listener);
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
  const unlink = () => sources.forEach((source) => removeDependent(source, abort));
  const abort = () => {
    unlink();
    controller.abort(sources.find((source) => source.aborted)?.reason);
  };
  if (sources.some((source) => source.aborted)) abort();
  else for (const source of sources) addDependent(source, abort);
  return { signal: controller.signal, unlink };
}

/**
 * Like `linkSignals`, but without `unlink`. Use it only if one of the sources is certain to be
 * aborted when the work ends.
 *
 * @param {Sources} sources
 */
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
