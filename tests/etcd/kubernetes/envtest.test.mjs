// The recipe for controller-runtime's envtest in docs/faults.md.

import assert from 'node:assert/strict';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../../lib/env.mjs';
import { goProject, run } from '../../lib/fixtures.mjs';
import { scene } from '../../lib/scene.mjs';

const REQUIRED = '-require=sigs.k8s.io/controller-runtime@v0.25.3';

scene(
  'envtest runs on Kvorum, and meets its faults',
  async (stage) => {
    const { dir, goTest } = await goProject(stage, 'envtest_test.go', [REQUIRED]);
    await symlink(need('KVORUM_BIN'), join(stage.dir, 'etcd'));
    await symlink(need('KUBE_APISERVER'), join(stage.dir, 'kube-apiserver'));
    const env = { KVORUM: need('KVORUM_BIN'), KUBEBUILDER_ASSETS: stage.dir };
    const { text } = await run(dir, [...goTest, '-v'], env);
    assert.match(text, /timed out, but was applied.*^--- PASS/ms);
  },
  { timeout: 1_800_000 },
);
