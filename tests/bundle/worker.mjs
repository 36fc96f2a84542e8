// The Worker of a cluster on Cloudflare: one script beside its wasm modules.

import { bundle } from './esbuild.mjs';

export async function bundleWorker(files) {
  const external = ({ path }) => path.endsWith('.wasm') && path;
  return (await bundle(files, { entryPoints: ['index.js'], external })).outputs;
}
