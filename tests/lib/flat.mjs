// Adds a script of a test to the project for Cloudflare, which has all files in one directory.

import { readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';

/** Copies the script at a URL into `dir`, and lets it import its neighbours there. */
export async function copyFlat(url, dir) {
  const script = await readFile(url, 'utf8');
  await writeFile(join(dir, basename(url.pathname)), script.replace(/'\.\.\/[^']*\//g, "'./"));
}
