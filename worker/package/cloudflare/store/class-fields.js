// The moment between the class fields of a subclass and the first use of its alarm. Fields are defined
// after the constructor of `Store`, and workerd keeps the handlers that it finds right after the last
// constructor. It reads `fetch` before `alarm`.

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
  // A test runner constructs the object itself.
  Promise.resolve().then(finish);
}

/** Reports the use of a property. Returns the function that ends this. @param {any} target @param {string} name @param {() => void} onUse */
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
