// Runs the examples in the README, which must print the results in their comments.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { startEtcd } from '../lib/etcd.mjs';

/** Sections whose examples need only a client. */
const HEADINGS = [
  'Keys',
  'Counters and values that are used once',
  'Values and namespaces',
  'Live keys',
];

scene('examples print the output in their comments', async (stage) => {
  const project = await Project.create(stage.dir);
  const readme = await readFile(new URL('../../worker/package/README.md', import.meta.url), 'utf8');
  for (const heading of HEADINGS) {
    const { url } = await startEtcd(stage);
    const [section] = readme.split(`\n## ${heading}\n`)[1].split('\n## ');
    const lines = [...section.matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code).join('');
    const expected = [...lines.matchAll(/console\.log\(.*\); +\/\/ (.*)/g)].flatMap(([, text]) =>
      text.split(', then '),
    );
    const printed = await project.run(`
      import { connect } from 'kvorum';
      const etcd = connect('${url}');
      ${lines}
    `);
    assert.deepEqual(new Set(printed.trimEnd().split('\n')), new Set(expected), heading);
  }
});
