// esbuild, on files in memory.

import { posix } from 'node:path';

import { build } from 'esbuild';

/** Names stay, so that stack traces can be read without source maps. */
export const MINIFIED = {
  charset: 'utf8',
  minifySyntax: true,
  minifyWhitespace: true,
  target: 'es2022',
};

/** The path of the file that the file `importer` names with `path`. */
export const resolve = (importer, path) => posix.join(posix.dirname(importer), path);

/**
 * Bundles `files`, which has texts by their paths. Returns the `outputs` in the same form, and the
 * paths of the `inputs`. For an import that is to stay one, `external` returns its new path.
 */
export async function bundle(files, { external = () => undefined, ...options }) {
  const inputs = new Set();
  const setup = (plugin) => {
    plugin.onResolve({ filter: /./ }, ({ importer, kind, path }) => {
      if (kind === 'entry-point') return { path, namespace: 'kvorum' };
      const isFile = path.startsWith('.') || kind === 'import-rule';
      const kept = isFile ? external({ importer, kind, path }) : path;
      if (kept) return { path: kept, external: true };
      return { path: resolve(importer, path), namespace: 'kvorum' };
    });
    plugin.onLoad({ filter: /./ }, ({ path }) => {
      if (!(path in files)) throw new Error(`there is no ${path}`);
      inputs.add(path);
      return { contents: files[path], loader: path.endsWith('.css') ? 'css' : 'js' };
    });
  };
  const { outputFiles } = await build({
    ...MINIFIED,
    bundle: true,
    format: 'esm',
    // In a bundle, esbuild renames classes that refer to themselves, and names that occur twice.
    keepNames: true,
    outdir: '/out',
    platform: 'neutral',
    plugins: [{ name: 'memory', setup }],
    write: false,
    ...options,
  });
  const outputs = outputFiles.map(({ path, text }) => [posix.relative('/out', path), text]);
  return { inputs, outputs: Object.fromEntries(outputs) };
}
