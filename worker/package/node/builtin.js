// Loads Node's own modules on first use: most programs need few of them, and each delays the start.

import { Module } from 'node:module';

/**
 * Unlike `import()`, this also works in Jest. Node has had `getBuiltinModule` since 20.16.
 * @type {typeof process.getBuiltinModule}
 */
export const builtin = (/** @type {string} */ name) =>
  process.getBuiltinModule?.(name) ?? Module.createRequire(process.execPath)(name);
