// The two forms of the site: bundled for releases, and plain for builds without Node. The other
// tests use the plain one.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { openTerminal } from './lib/terminal.mjs';
import { need } from '../lib/env.mjs';
import { scene } from '../lib/scene.mjs';
import { withoutNode } from '../lib/without-node.mjs';

scene('the bundled site runs members in a page and in Node, and its terminal', async (stage) => {
  const site = need('KVORUM_BUNDLED_SITE');
  const hub = await stage.hub({ site });
  stage.nodes(hub, ['2', '3'], { site });
  const tab = await (await stage.browser(hub)).open('/?member=1');
  await tab.leader();
  await tab.put('color', 'red');
  await tab.rowOf('color').waitFor();
  assert.equal(await (await openTerminal(tab))('etcdctl get color'), 'color\nred\n');
});

scene('`cargo install` builds the plain site, without Node', async (stage) => {
  const [plain, built] = [need('KVORUM_SITE'), join(stage.dir, 'site')];
  // The build keeps the compressed copies that it finds, which saves minutes.
  await cp(plain, built, { recursive: true, filter: (path) => !path.includes('build.json') });
  const { env, hasCalledNode } = withoutNode(stage.dir);
  // This is the command of crates/kvorum/build.rs.
  await promisify(execFile)(need('KVORUM_TOOLS'), ['site', built], { env });
  assert.equal(hasCalledNode(), false);
  const hashes = (dir) => readFile(join(dir, 'build.json'), 'utf8');
  assert.equal(await hashes(built), await hashes(plain));
});
