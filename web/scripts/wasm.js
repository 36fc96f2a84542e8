// Loads the site's wasm modules on demand, in a page or in a Worker. In the checkout they are in
// worker/package/generated/site.

/** The path of each module in the site, without the endings of its two files. */
const PATHS = {
  console: 'console/kvorum_console',
  controlPlane: 'control-plane/kvorum_control_plane',
  convert: 'convert/kvorum_convert',
  member: 'kvorum_worker',
  sidecar: 'sidecar/kvorum_sidecar',
  terminal: 'terminal/kvorum_terminal',
};

/** @type {Map<string, Promise<any>>} */
const loaded = new Map();

/**
 * Returns the exports of a module. All callers on a thread share one instance.
 *
 * @param {keyof typeof PATHS} name
 * @param {Uint8Array} [bytes] the module, if it cannot be fetched
 */
export function loadModule(name, bytes) {
  let loading = loaded.get(name);
  if (!loading) {
    loading = load(new URL(PATHS[name], import.meta.url), bytes);
    loaded.set(name, loading);
    loading.catch(() => loaded.delete(name));
  }
  return loading;
}

/** @param {URL} stem @param {Uint8Array} [bytes] */
async function load(stem, bytes) {
  // The build's id keeps a cached script from meeting the wasm of another build.
  const [glue, wasm] = await Promise.all([
    import(`${stem}.js?{{build}}`),
    bytes ?? fetch(`${stem}_bg.wasm?{{build}}`),
  ]);
  await glue.default({ module_or_path: wasm });
  return glue;
}
