// Runs code after a subclass has defined its class fields, but before its alarm is first used.
// Fields are defined only after the constructor of `Store` has returned, and workerd reads the
// handlers right after the last constructor, `fetch` before `alarm`. So that read is intercepted.

/**
 * Calls `then` once: before a handler or a method for alarms is read, or after one is assigned.
 *
 * @param {object} object
 * @param {object} storage
 * @param {() => void} then
 */
export function afterClassFields(object, storage, then) {
  const removals = [
    ...['fetch', 'alarm'].map((name) => intercept(object, name, finish)),
    ...['getAlarm', 'setAlarm', 'deleteAlarm'].map((name) => intercept(storage, name, finish)),
  ];
  function finish() {
    if (removals.length === 0) return;
    for (const remove of removals.splice(0)) remove();
    then();
  }
  // The fallback for a test runner, which constructs the object without reading its handlers.
  Promise.resolve().then(finish);
}

/**
 * Calls `onUse` when a property is read or assigned. Returns a function that restores the property.
 *
 * @param {any} target
 * @param {string} name
 * @param {() => void} onUse
 */
function intercept(target, name, onUse) {
  const original = Object.getOwnPropertyDescriptor(target, name);
  function remove() {
    if (Object.getOwnPropertyDescriptor(target, name)?.get !== get) return;
    if (original) Object.defineProperty(target, name, original);
    else delete target[name];
  }
  function get() {
    onUse();
    return target[name];
  }
  /** @param {unknown} value */
  function set(value) {
    remove();
    target[name] = value;
    onUse();
  }
  Object.defineProperty(target, name, { configurable: true, get, set });
  return remove;
}
