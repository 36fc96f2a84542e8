// Adds to the npm package what Node loads, which spends a millisecond on each file.
//
//   joined/PATH.js, .cjs        an entry point, for `import` and for `require`
//   node/joined-HASH.js, .cjs   what entry points share, and so their classes and their state
//
// Users' bundlers get the separate modules, from which they can drop what is unused.

import { posix } from 'node:path';

import { bundle, resolve } from './esbuild.mjs';

/** Modules that are not exported, and that tests use together with the entry points. */
const INNER = [
  'client/client.js',
  'client/gateway.js',
  'client/pulse.js',
  'client/time.js',
  'host/cluster.js',
];

/** This script contains a wasm module, so it is too large for another copy. */
const FAULTS = 'generated/kvorum_faults.js';
const FAULTS_MARK = 'kvorum:faults';

/** Node prints the whole line of an uncaught error. */
const LINE_LIMIT = 200;

/**
 * Globals that CommonJS takes from Node's modules. Jest's jsdom environment lacks some of them, and
 * Jest's fake timers would stall the members.
 */
const BUILT_IN = {
  MessageChannel: "require('node:worker_threads').MessageChannel",
  TextDecoder: "require('node:util').TextDecoder",
  TextEncoder: "require('node:util').TextEncoder",
  clearTimeout: "require('node:timers').clearTimeout",
  performance: "require('node:perf_hooks').performance",
  queueMicrotask: '(then) => { Promise.resolve().then(then); }',
  setImmediate: "require('node:timers').setImmediate",
  setTimeout: "require('node:timers').setTimeout",
};

export async function bundlePackage(files) {
  const named = (pattern) =>
    new Set([...files['package.json'].matchAll(pattern)].map((it) => it[1]));
  const entries = [...named(/"\.\/joined\/([^"]+\.js)"/g), ...INNER];
  const shipped = { ...files, ...(await joined(files, entries)) };
  const required = new Set([...named(/"\.\/([^"]+)\.cjs"/g)].map((stem) => `${stem}.js`));
  for (const path of required) {
    shipped[cjsName(path)] = await commonJs(shipped, path, (imported) => required.add(imported));
  }
  return shipped;
}

async function joined(files, entries) {
  const { outputs } = await bundle(files, {
    // node/parts.js finds the wasm modules and the script for threads from its own place.
    chunkNames: 'node/joined-[hash]',
    entryPoints: entries.map((path) => ({ in: path, out: `joined/${path.replace(/\.js$/, '')}` })),
    external: ({ importer, path }) => resolve(importer, path) === FAULTS && FAULTS_MARK,
    lineLimit: LINE_LIMIT,
    splitting: true,
  });
  for (const [path, text] of Object.entries(outputs)) {
    if (path.startsWith('joined/') && text.includes('import.meta')) {
      throw new Error(`${path} uses import.meta, which is right only in the directory node`);
    }
    outputs[path] = text.replaceAll(FAULTS_MARK, posix.relative(posix.dirname(path), FAULTS));
  }
  return outputs;
}

/** Converts one module. Calls `onImport` with the path of each file that it imports. */
async function commonJs(files, entry, onImport) {
  const globals = Object.keys(BUILT_IN).filter((name) => files[entry].includes(name));
  const head = ["'use strict';", ...globals.map((name) => `const ${name} = ${BUILT_IN[name]};`)];
  if (files[entry].includes('import.meta.url')) {
    head.push("const importMetaUrl = require('node:url').pathToFileURL(__filename).href;");
  }
  const { outputs } = await bundle(files, {
    banner: { js: head.join('\n') },
    define: {
      'import.meta.url': 'importMetaUrl',
      ...Object.fromEntries(globals.map((name) => [`globalThis.${name}`, name])),
    },
    entryPoints: [entry],
    external: ({ path }) => {
      onImport(resolve(entry, path));
      return cjsName(path);
    },
    // esbuild exports getters, which `jest.spyOn` cannot replace.
    footer: { js: 'module.exports = { ...module.exports };' },
    format: 'cjs',
    keepNames: false,
    lineLimit: LINE_LIMIT,
  });
  return Object.values(outputs)[0];
}

const cjsName = (path) => path.replace(/\.js$/, '.cjs');
