// Finds the files that members need besides the program's script: the wasm modules, and the
// script for threads. Some bundlers do not include them. They are then taken from the project's
// `node_modules`, or from paths in the options.

/// <reference types="node" />

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { Module } from 'node:module';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

import { instantiate } from '../generated/kvorum_sidecar.js';
import { compiledOnce } from '../host/compiled.js';

/** @param {string | URL} file a path, or a `file:` URL */
const pathOf = (file) =>
  String(file).startsWith('file:') ? fileURLToPath(String(file)) : resolve(String(file));

/**
 * Returns the path of a required file.
 *
 * @param {string} name the name by which the package exports the file
 * @param {string | URL | undefined} override the path from the options
 * @param {Array<() => string | URL>} defaults default paths; a function that throws is skipped
 * @param {string} advice
 */
function find(name, override, defaults, advice) {
  const tried = [];
  for (const location of override === undefined ? defaults : [() => override]) {
    try {
      tried.push(pathOf(location()));
    } catch {
      continue;
    }
    const path = tried[tried.length - 1];
    if (existsSync(path)) return path;
  }
  const where = tried.length > 0 ? `there is no ${tried.join(' and no ')}` : 'it was not bundled';
  throw new Error(`kvorum/${name} is needed, and ${where}: ${advice}`);
}

/**
 * Locates a file of the installed package. It calls `createRequire` through `Module`, because
 * bundlers would otherwise resolve the path at build time.
 *
 * @param {string} name
 */
const installed = (name) => () =>
  Module.createRequire(join(process.cwd(), 'package.json')).resolve(`kvorum/${name}`);

/**
 * Returns a function that finds a wasm module, and compiles it once.
 *
 * @param {string} name
 * @param {() => URL} beside the file's place beside this script, in the form that bundlers know
 * @param {string} advice
 */
const compiler = (name, beside, advice) =>
  compiledOnce(async (override) => {
    const path = find(name, override, [beside, installed(name)], advice);
    return WebAssembly.compile(await readFile(path));
  });

export const wasmModule = compiler(
  'kvorum_worker_bg.wasm',
  () => new URL('../generated/kvorum_worker_bg.wasm', import.meta.url),
  'pass its path with open({ wasm: PATH })',
);

export const sidecarModule = compiler(
  'kvorum_sidecar_bg.wasm',
  () => new URL('../generated/kvorum_sidecar_bg.wasm', import.meta.url),
  'pass its path with openStore({ sidecarWasm: PATH }), or leave kvorum out of the bundle',
);

/** Makes an instance of the sidecar's module. */
export const loadSidecar = async () => instantiate(await sidecarModule());

/** @param {string | URL | undefined} override */
export function threadScript(override) {
  // Stop webpack from copying the script as an asset, which would lack the modules it imports.
  const url = () => new URL(/* webpackIgnore: true */ './thread.js', import.meta.url);
  const defaults = [url, installed('thread')];
  return find(
    'thread',
    override,
    defaults,
    'bundle it too and pass its path with ' +
      'open({ thread: PATH }), or disable threads with open({ threads: false }); openStore has both options too',
  );
}
