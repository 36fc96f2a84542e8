// An environment for builds that must not need Node.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Replaces Node's programs by scripts in `dir`, which fail and leave a note. */
export function withoutNode(dir) {
  const [bin, note] = [join(dir, 'bin'), join(dir, 'called')];
  mkdirSync(bin);
  for (const name of ['node', 'nodejs', 'npm', 'npx', 'esbuild']) {
    writeFileSync(join(bin, name), `#!/bin/sh\ntouch '${note}'\nexit 1\n`, { mode: 0o755 });
  }
  const programs = { NODE: join(bin, 'node'), NPM: join(bin, 'npm') };
  return {
    env: { ...process.env, ...programs, PATH: `${bin}:${process.env.PATH}` },
    hasCalledNode: () => existsSync(note),
  };
}
