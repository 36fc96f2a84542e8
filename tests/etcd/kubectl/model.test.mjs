// What the page's model of Kubernetes has written, under the real API server.

import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { PRACTICE, ready } from '../../page/lib/learner.mjs';
import { openTerminal } from '../../page/lib/terminal.mjs';
import { need } from '../../lib/env.mjs';
import { ctl } from '../../lib/etcdctl.mjs';
import { output, startKubernetes } from '../../lib/kubernetes.mjs';
import { scene } from '../../lib/scene.mjs';
import { until } from '../../lib/until.mjs';

const LIST = 'get deployments,replicasets,pods,secrets,nodes -o';

scene(
  'a backup from the tab lists the same objects under the real API server',
  async (stage) => {
    const browser = await stage.browser(await stage.hub());
    const tab = await browser.open(`${PRACTICE}&lesson=kubernetes`);
    await browser.saves(stage.dir);
    await tab.leader();
    await ready(tab);
    const run = await openTerminal(tab);
    await run(
      'kubectl create deployment hello --image=nginx --replicas=3',
      'kubectl create deployment shop --image=shop:1.2 --replicas=2',
      'kubectl create secret generic key --from-literal=password=secret',
    );
    await until('the pods', async () => /3\/3[^]*2\/2/.test(await run('kubectl get deployments')));
    const [names, json] = [await run(`kubectl ${LIST} name`), await run(`kubectl ${LIST} json`)];
    const file = join(stage.dir, 'tab.db');
    await run('snapshot save tab.db');
    await until('the download', () => stat(file));

    const [server] = await stage.servers(['a'], { start: [] });
    const flags = ['--name=a', `--data-dir=${server.dir}`, `--initial-cluster=${server.cluster}`];
    flags.push(`--initial-advertise-peer-urls=${server.peer}`);
    await output(need('KVORUM_BIN'), ['ctl', 'snapshot', 'restore', file, ...flags]);
    await server.start();
    await until('the server to serve', () => ctl(server, 'endpoint', 'health').then(() => true));
    const { kubectl } = await startKubernetes(stage, server.url);
    assert.equal(await kubectl(`${LIST} name`), names);
    const specs = (list) =>
      JSON.parse(list).items.map(({ metadata, spec, data }) => [metadata.uid, spec, data]);
    const deployments = (list) => specs(list).slice(0, 4);
    assert.deepEqual(deployments(await kubectl(`${LIST} json`)), deployments(json));
    // The real controllers take the ReplicaSets and the pods for their own.
    await kubectl('scale deployment shop --replicas=3');
    await until('a new pod', async () => (await kubectl(`${LIST} name`)) !== names, 60_000);
    await sleep(5000);
    const later = (await kubectl(`${LIST} name`)).split('\n');
    const added = later.filter((name) => !names.split('\n').includes(name));
    assert.match(added.join(), /^pod\/shop-[\w-]+$/);
    assert.equal(later.length, names.split('\n').length + 1);
  },
  { timeout: 600_000 },
);
