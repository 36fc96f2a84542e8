// Finds the files that members need besides the program's script: the wasm modules, and the
// script for threads. Some bundlers do not include them. Then those in the project's `node_modules`
// are used, or options contain their paths.

/// <reference types="node" />

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { Module } from 'node:module';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

import { compiledOnce } from '../compiled.js';

/** @param {string | URL} place a path, or a `file:` URL */
const pathOf = (place) => (
  String(place).startsWith('file:') ? fileURLToPath(String(place)) : resolve(String(place)));

/**
 * Returns the path of a required file.
 *
 * @param {string} name the name by which the package exports the file
 * @param {string | URL | undefined} given the option
 * @param {Array<() => string | URL>} usual default paths; a function that throws is skipped
 * @param {string} advice
 */
function find(name, given, usual, advice) {
  const tried = [];
  for (const place of given === undefined ? usual : [() => given]) {
    try {
      tried.push(pathOf(place()));
    } catch {
      continue;
    }
    const path = tried[tried.length - 1];
    if (existsSync(path)) return path;
  }
  const where = tried.length > 0 ? `there is no ${tried.join(' and no ')}` : 'a bundler has left it behind';
  throw new Error(`kvorum/${name} is needed, and ${where}: ${advice}`);
}

/**
 * Calls `createRequire` under another name, because bundlers would otherwise resolve the path.
 *
 * @param {string} name
 */
const installed = (name) => () => (
  Module.createRequire(join(process.cwd(), 'package.json')).resolve(`kvorum/${name}`));

export const wasmModule = compiledOnce(async (given) => {
  const name = 'kvorum_worker_bg.wasm';
  const usual = [() => new URL('../kvorum_worker_bg.wasm', import.meta.url), installed(name)];
  const path = find(name, given, usual, 'say where it is, by open({ wasm: PATH })');
  return WebAssembly.compile(await readFile(path));
});

export const sidecarModule = compiledOnce(async () => {
  const name = 'kvorum_sidecar_bg.wasm';
  const usual = [() => new URL('../kvorum_sidecar_bg.wasm', import.meta.url), installed(name)];
  const path = find(name, undefined, usual, 'leave kvorum out of the bundle');
  return WebAssembly.compile(await readFile(path));
});

/** @param {string | URL | undefined} given */
export function threadScript(given) {
  // As an asset, the script would lack the modules that it imports.
  const url = () => new URL(/* webpackIgnore: true */ './thread.js', import.meta.url);
  const usual = [url, installed('thread')];
  return find('thread', given, usual, 'bundle that, too, and say where it is, by '
    + 'open({ thread: PATH }), or do without threads, by open({ threads: false })');
}
