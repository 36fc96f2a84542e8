// Loads the module terminal/ once, so that the terminal and the manifest's editor share its files.

/** @type {Promise<any> | undefined} */
let loaded;

async function load() {
  const base = new URL('../terminal/kvorum_terminal', import.meta.url);
  const wasm = fetch(`${base}_bg.wasm`);
  const module = await import(`${base}.js`);
  await module.default({ module_or_path: wasm });
  return module;
}

/** The exports of the module. */
export function terminalModule() {
  loaded ??= load();
  return loaded;
}
