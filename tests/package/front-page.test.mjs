// Runs the sample of `open()` in the repository's README, exactly as it is printed.

import assert from 'node:assert/strict';

import { pageOf } from '../lib/manual.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

scene("README's sample of open() prints the result in its comment", async (stage) => {
  const readme = await pageOf('../README.md');
  const [, sample] = readme.match(/^```js\n(import \{ open \}.*?)^```/ms);
  const [, expected] = sample.match(/console\.log\(.*\); +\/\/ (.*)/);
  const project = await Project.unpack(stage.dir);
  assert.equal(await project.run(sample), `${expected}\n`);
});
