// The released site. A member's Worker and the page's styles become one file each, because each
// request of a first visit costs a round trip. The other files keep their names and their imports:
// the page loads them on demand, also while it is of an earlier build.

import { posix } from 'node:path';

import { transform } from 'esbuild';

import { MINIFIED, bundle } from './esbuild.mjs';

const BUNDLED = ['browser.js', 'page.css'];

/** Parts of the bundles that `worker/node/member.mjs` and the manual load by their names. */
const ALSO_ALONE = ['host.js', 'kvorum_worker.js', 'style.css'];

export async function bundleSite(files) {
  const { inputs, outputs } = await bundle(files, {
    entryPoints: BUNDLED,
    external: ({ kind, path }) => kind === 'dynamic-import' && path,
  });
  const alone = Object.keys(files).filter((path) => !inputs.has(path) || ALSO_ALONE.includes(path));
  for (const path of alone) {
    const loader = path.endsWith('.css') ? 'css' : 'js';
    const { code } = await transform(files[path], { ...MINIFIED, loader, sourcefile: path });
    outputs[path] = code;
    const isImported = (part) => files[path].includes(`/${posix.basename(part)}'`);
    const isNew = (part) => !alone.includes(part) && !BUNDLED.includes(part);
    alone.push(...[...inputs].filter(isNew).filter(isImported));
  }
  return outputs;
}
