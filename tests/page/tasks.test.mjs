// The tasks as in the exam, done with the commands of the usual courses, and with their mistakes.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import { scene as anyScene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Learner, MANIFESTS, PREPARED_MS, SCENE_MS, ready } from './lib/learner.mjs';
import { press } from './lib/page.mjs';
import { NEAR_MISSES } from './lib/task_misses.mjs';

const PKI = '/etc/kubernetes/pki/etcd';
const TLS = `--cacert=${PKI}/ca.crt --cert=${PKI}/server.crt --key=${PKI}/server.key`;

const scene = (name, play) => anyScene(name, play, { timeout: SCENE_MS });

async function openTask(stage, name) {
  const learner = await Learner.open(stage, `lesson=exam-${name}&seed=7`);
  const { page, tab } = learner;
  /** The words that the task prints as code. */
  const details = () => page.locator('.task > p code').allTextContents();
  /** Has the work checked. Returns a sign for each check, as in `✓✕✓`. */
  const check = async () => {
    await press(tab, 'Check my work');
    await page.locator('#verdict').waitFor({ timeout: PREPARED_MS });
    const sign = (all) => all.map((one) => (one.dataset.reached === 'true' ? '✓' : '✕')).join('');
    return page.locator('.marked > li').evaluateAll(sign);
  };
  /** Checks until the cluster has settled in the expected state. */
  const expect = (signs) =>
    until(signs, async () => assert.equal(await check(), signs) ?? true, PREPARED_MS);
  return { learner, page, tab, run: learner.run, details, check, expect };
}

scene('a snapshot counts only at its path and with certificates, and seeds vary', async (stage) => {
  const { page, tab, run, details, check } = await openTask(stage, 'save');
  const first = await details();
  const [, file, report] = first;
  await tab.says('[role=timer]', /^\d+:\d\d (left|over the time)$/);
  assert.equal(await page.locator('.lessons').getByRole('button', { name: /^Run/ }).count(), 0);
  assert.equal(await check(), '✕✕✕✕✓✓');
  // Certificates for another file do not count. The write makes the two snapshots differ.
  await run(`etcdctl ${TLS} snapshot save /tmp/other.db`, 'etcdctl put between 1');
  await run(`etcdctl snapshot save ${file}`);
  assert.equal(await check(), '✓✓✕✕✓✓');
  await tab.says('.marked', /A real etcd refuses a client without/);
  await run(`etcdutl snapshot status ${file} -w fields > ${report}`);
  assert.equal(await check(), '✓✓✕✓✓✓');
  assert.match(await run('kubeclt get pods'), /did you mean kubectl/);
  const pod = 'kubectl describe pod etcd-controlplane -n kube-system';
  assert.match(await run(`${pod} | grep cert-file`), /^ +- --cert-file=\S+server.crt\n$/);
  assert.match(await run(`cat ${MANIFESTS}/etcd.yaml | grep -i listen-client`), /https:/);
  assert.match(await run('del /registry --prefix | awk 1'), /only grep, head/);
  await run(
    'export ETCDCTL_API=3',
    `sudo etcdctl --endpoints=https://127.0.0.1:2379 ${TLS} snapshot save ${file}`,
    `etcdctl --write-out=table snapshot status ${file} > ${report}`,
  );
  assert.equal(await check(), '✓✓✓✓✓✓');
  await tab.says('#verdict', /^Passed, in \d+:\d\d\.$/);

  await press(tab, 'Start again');
  await ready(tab);
  assert.deepEqual([await details(), await check()], [first, '✕✕✕✕✓✓']);
  await page.goto(page.url().replace('seed=7', 'seed=8'));
  await ready(tab);
  assert.notDeepEqual(await details(), first);
});

scene('a restore counts once etcd runs on it and the API server knows', async (stage) => {
  const { learner, page, tab, run, details, check, expect } = await openTask(stage, 'restore');
  const [app, file, directory] = await details();
  await run(
    'etcdctl snapshot save /tmp/own.db',
    `etcdutl snapshot restore /tmp/own.db --data-dir ${directory}`,
  );
  assert.equal(await check(), '✕✕✕✕✓', 'only the given snapshot counts');
  await run(`rm -rf ${directory}`);
  await run(`ETCDCTL_API=3 etcdctl snapshot restore ${file} --data-dir=${directory}`);
  assert.equal(await page.locator('kvorum-terminal .err', { hasText: 'restored ' }).count(), 0);
  assert.equal(await check(), '✓✕✕✕✓');
  assert.ok(await learner.startFrom(directory));
  await expect('✓✓✓✕✓');
  assert.match(await run('systemctl restart kubelet'), /has started from \S+ already/);
  await learner.moveApiServer();
  await expect('✓✓✓✓✓');

  // The way of Kubernetes' own manual: stop the whole control plane first.
  await press(tab, 'Start again');
  await ready(tab);
  await run('mkdir -p /tmp/held', `mv ${MANIFESTS}/*.yaml /tmp/held/`);
  assert.match(await run('kubectl get pods'), /6443 was refused/);
  await run(
    `etcdutl --data-dir ${directory} snapshot restore ${file}`,
    `chown -R etcd:etcd ${directory}`,
    `sed -i 's#/var/lib/etcd#${directory}#g' /tmp/held/etcd.yaml`,
    'systemctl daemon-reload',
    `mv /tmp/held/*.yaml ${MANIFESTS}/`,
  );
  await expect('✓✓✓✓✓');
  assert.match(await run('k get deploy'), new RegExp(app));
});

scene(
  'a deleted object comes back from a snapshot, and a rollback does not pass',
  async (stage) => {
    const { learner, tab, run, details, check, expect } = await openTask(stage, 'deleted');
    const [space, file, answer] = await details();
    await run(`etcdutl snapshot restore ${file} --data-dir /var/lib/etcd-all`);
    await learner.startFrom('/var/lib/etcd-all');
    await expect('✕✓✕✓');

    await press(tab, 'Start again');
    await ready(tab);
    const names = async (line) => (await run(`${line} -n ${space} -o name`)).match(/(?<=\/).+/g);
    const left = await names('kubectl get cm');
    const saved = await names(`kvorum kubectl --file ${file} get cm`);
    const [lost] = saved.filter((name) => !left.includes(name));
    await run(`echo db-settings feature-flags mail-relay > ${answer}`);
    assert.equal(await check(), '✕✕✓✓');
    await run(`echo ${lost} > ${answer}`, `kubectl create cm ${lost} -n ${space}`);
    assert.equal(await check(), '✓✕✓✓');
    const recover = (name) =>
      run(`kvorum kubectl recover cm ${name} -n ${space} --file ${file} | kubectl apply -f -`);
    const kept = left.find((name) => saved.includes(name) && !name.startsWith('kube-'));
    await recover(lost);
    await run(`kubectl delete cm ${kept} -n ${space}`);
    assert.equal(await check(), '✓✓✕✓');
    await recover(kept);
    assert.equal(await check(), '✓✓✓✓');
  },
);

scene('a lost member is replaced, and cannot be restarted', async (stage) => {
  const { tab, run, expect } = await openTask(stage, 'member');
  const down = async () => Object.entries(await tab.cards()).find(([, c]) => c.role === 'stopped');
  const [lost] = await down();
  assert.doesNotMatch((await tab.card(lost)).actions.join(), /start/i);

  await press(tab, 'Start again');
  await ready(tab);
  const idOf = async (name) =>
    (await run(`etcdctl ${TLS} member list`)).match(new RegExp(`^(\\w+), \\w+, ${name},`, 'm'))[1];
  // Like etcd, members refuse this until they have been connected for some seconds.
  await until('the removal', async () =>
    /removed/.test(await run(`etcdctl ${TLS} member remove ${await idOf(lost)}`)),
  );
  assert.match(await run('etcdctl member add new --peer-urls=https://a:2380'), /Add a member/);
  await expect('✓✕✓✓✓');
  await press(tab, 'Add a member');
  await tab.says(`[data-node="${lost}"]`, /learner/);
  await expect('✓✕✓✓✓');
  await until('the promotion', async () =>
    /promoted/.test(await run(`etcdctl member promote ${await idOf(lost)}`)),
  );
  await expect('✓✓✓✓✓');
});

scene('a refused removal has a hint, and a new start has three voters', async (stage) => {
  const { tab, run } = await openTask(stage, 'member');
  const members = async () => (await run('etcdctl member list')).trim().split('\n');
  const idOf = async (name) =>
    (await members()).find((line) => line.includes(`, ${name},`)).split(',')[0];
  // Beside the lost member, the removal of a running one would leave no majority.
  const [running] = Object.entries(await tab.cards()).find(([, card]) => card.role !== 'stopped');
  const refusal = await run(`etcdctl member remove ${await idOf(running)}`);
  assert.match(refusal, /unhealthy cluster\nHint: .* five seconds/);

  // A new member waits until the lost one is removed.
  const [lost] = Object.entries(await tab.cards()).find(([, card]) => card.role === 'stopped');
  await press(tab, 'Add a member');
  await until('the removal', async () =>
    /removed/.test(await run(`etcdctl member remove ${await idOf(lost)}`)),
  );
  for (const count of [3, 4]) {
    if (count === 4) await press(tab, 'Add a member');
    await until(`the promotion of voter ${count}`, async () => {
      const [id] = (await members()).find((line) => /, started, .*true$/.test(line)).split(',');
      return /promoted/.test(await run(`etcdctl member promote ${id}`));
    });
  }
  await press(tab, 'Start again');
  await ready(tab);
  assert.equal((await members()).length, 3);
  assert.equal(await tab.page.locator('[data-node]').count(), 3);
});

scene('a lost majority is recovered with the solution that the task shows', async (stage) => {
  const { page, run, check, expect } = await openTask(stage, 'majority');
  assert.equal(await check(), '✕✕✕✕✕✓');
  await run(...(await page.locator('.solution pre').textContent()).split('\n'));
  await expect('✓✓✓✓✓✓');
});

scene('a reload keeps the files, the clock and the lost members of a task', async (stage) => {
  const { page, tab, run, details, check, expect } = await openTask(stage, 'majority');
  const first = await details();
  const left = async () => {
    const [, minutes, seconds] = (await page.getByRole('timer').textContent()).match(/(\d+):(\d+)/);
    return minutes * 60 + Number(seconds);
  };
  assert.match(await run('crictl logs etcd'), /(failed to reach member[^]*){2}no leader/);
  await check();
  const [, restore, edit] = (await page.locator('.solution pre').textContent()).split('\n');
  await run(restore);
  const before = await until('the clock to run', async () => (await left()) < 597 && left());
  await page.reload();
  await ready(tab);
  assert.ok((await left()) <= before);
  assert.deepEqual([await details(), await check()], [first, '✓✕✕✕✕✓']);
  const stopped = Object.values(await tab.cards()).filter((card) => card.role === 'stopped');
  assert.deepEqual(
    stopped.map((card) => /start/i.test(card.actions.join())),
    [false, false],
  );

  await press(tab, 'Another variant');
  assert.deepEqual(await details(), first, 'the button asks first');
  await run(edit);
  await expect('✓✓✓✓✓✓');

  // Files that are too large for the browser's storage are not lost in silence.
  await page.evaluate(() => sessionStorage.setItem('kvorum/terminal-files', 'partial\n'));
  await page.reload();
  await tab.says('.begun-again', /too large .* its clock, begins again/, PREPARED_MS);
  await ready(tab);
  assert.equal(await check(), '✕✕✕✕✕✓');
});

scene("a candidate's first commands find the fault, and vi writes and quits", async (stage) => {
  const { page, tab, run, expect } = await openTask(stage, 'endpoint');
  assert.equal(await run(`cd ${MANIFESTS}`, 'pwd'), `${MANIFESTS}\n`);
  assert.match(await run('systemctl status kubelet'), /active \(running\)/);
  assert.match(await run('journalctl -u kubelet | tail -1'), /failed container=kube-apiserver/);
  const [id] = (await run('sudo crictl ps -a | grep Exited')).split(' ');
  const [, wrong] = (await run(`crictl logs ${id}`)).match(/failed to connect to (\S+)/);
  await run(`sed -i 's#${wrong}#https://127.0.0.1:2379#' kube-apiserver.yaml`);
  assert.equal((await run('crictl ps')).match(/Running/g).length, 2);
  assert.match(await run('kubectl -n kube-system delete pod etcd-controlplane'), /" deleted\n/);

  const editor = page.locator('kvorum-manifest textarea');
  const vi = async (path, change, command) => {
    await run(`vi ${path}`);
    await editor.fill(change(await until('the manifest', () => editor.inputValue())));
    await editor.pressSequentially(command);
    await editor.press('Enter');
    await editor.waitFor({ state: 'detached' });
  };
  await vi('etcd.yaml', (text) => text, ':wq');
  await vi('etcd.yaml', (text) => `${text}# discarded\n`, ':q!');
  await vi('etcd.yaml', (text) => text.replace('kind: Pod', 'kind: {Pod'), ':wq');
  await tab.says('kvorum-terminal .note', /cannot read this manifest/);
  await run('mv etcd.yaml ..');
  await vi('../etcd.yaml', (text) => `${text.replace('{Pod', 'Pod')}# kept\n`, ':wq');
  assert.equal(
    await run('mv ../etcd.yaml .', "grep '#' etcd.yaml").then((it) => it.match(/#.*/g).join()),
    '# kept',
  );
  await expect('✓✓✓');
});

scene('a reload does not restart the API server for the candidate', async (stage) => {
  const { learner, page, tab, run, details, check, expect } = await openTask(stage, 'restore');
  const [, file, directory] = await details();
  await run(`cd ${MANIFESTS}`);
  // The commands of a check run in another directory.
  await check();
  await page.reload();
  await ready(tab);
  await check();
  assert.equal(await run('pwd'), `${MANIFESTS}\n`);

  const restore = async () => {
    await run(`etcdutl snapshot restore ${file} --data-dir ${directory}`);
    await learner.startFrom(directory);
    await expect('✓✓✓✕✓');
  };
  await restore();
  await page.reload();
  await tab.says('.begun-again', /old cache.* begins again/, PREPARED_MS);
  await ready(tab);
  assert.deepEqual([await check(), await run('pwd')], ['✕✕✕✕✓', '/root\n']);

  await restore();
  const change = (text) =>
    `sed -i 's/  namespace: kube-system/${text}/' ${MANIFESTS}/kube-apiserver.yaml`;
  await run(change('  namespace: kube-system # a comment'));
  assert.equal(await check(), '✓✓✓✕✓');
  await run(change('  labels: {a: b}'));
  await expect('✓✓✓✓✓');
});

scene('output is appended, copied and merged with errors', async (stage) => {
  const { run } = await openTask(stage, 'save');
  assert.equal(await run('echo one | sudo tee /tmp/out'), 'one\n');
  await run('echo two >> /tmp/out', 'cat /none >> /tmp/out 2>&1');
  assert.match(await run('cat /none 2>&1 >> /tmp/out'), /^cat: /);
  assert.match(await run('cat /tmp/out'), /^one\ntwo\ncat: [^\n]+\n$/);
  assert.match(await run('crictl logs etcd 2>&1 | tail -1'), /^info .* a leader\n$/);
});

const ETCD = `${MANIFESTS}/etcd.yaml`;
const API_SERVER = `${MANIFESTS}/kube-apiserver.yaml`;

/** The commands that replace a text in a manifest, and that undo this. */
const edit = (path, from, to) => [
  `sed -i 's#${from}#${to}#' ${path}`,
  `sed -i 's#${to}#${from}#' ${path}`,
];
const away = (path) => [`mv ${path} /tmp/away.yaml`, `mv /tmp/away.yaml ${path}`];

for (const name of ['restore', 'majority']) {
  scene(`the task ${name} passes only while the manifest names its directory`, async (stage) => {
    const { learner, page, run, details, check, expect } = await openTask(stage, name);
    const words = await details();
    const directory = words.find((word) => word.startsWith('/var/lib/'));
    const file = words.find((word) => word.endsWith('.db'));
    await check();
    await run(...(await page.locator('.solution pre').textContent()).split('\n'));
    // A check that passes ends the task, so the faults come first.
    const rest = name === 'restore' ? '✓✓' : '✓✓✓';
    for (const [fault, undo] of [
      edit(ETCD, '--data-dir=/var/lib/etcd', `--data-dir=${directory}`),
      edit(ETCD, ` path: ${directory}`, ' path: /var/lib/etcd'),
      away(ETCD),
    ]) {
      await run(fault);
      await expect(`✓✕${rest}✕`);
      await run(undo);
    }
    const bump = '--bump-revision 2000000000 --mark-compacted';
    await run(`etcdutl snapshot restore ${file} --data-dir /var/lib/other ${bump}`);
    assert.ok(await learner.startFrom('/var/lib/other'));
    await expect(`✓✕${rest}✓`);
    // etcd does not go back to a directory on which it has run before.
    await run(`sed -i 's#/var/lib/other#${directory}#' ${ETCD}`);
    await expect(`✓✕${rest}✕`);
  });
}

for (const name of ['save', 'deleted', 'member']) {
  scene(`the task ${name} needs both manifests`, async (stage) => {
    const { tab, run, check } = await openTask(stage, name);
    for (const [[fault, undo], advice] of [
      [away(ETCD), /There is no \S+etcd.yaml/],
      [away(API_SERVER), /There is no \S+apiserver.yaml/],
      [edit(ETCD, 'kind: Pod', 'kind: {Pod'), /cannot read/],
      [edit(ETCD, 'image: etcd', 'image: other'), /has to keep/],
      [edit(ETCD, ' path: /etc/kubernetes', ' path: /mnt'), /finds no \S+ca.crt/],
      [edit(API_SERVER, ':2379', ':2380'), /needs --etcd-servers/],
    ]) {
      await run(fault);
      assert.match(await check(), /✕$/, fault);
      await tab.says('.marked > :last-child', advice);
      await run(undo);
    }
    assert.match(await check(), /✓$/);
  });
}

scene('a deleted object counts only with exactly its data, in its namespace', async (stage) => {
  const { run, details, check } = await openTask(stage, 'deleted');
  const [space, file, answer] = await details();
  const saved = (rest) => `kvorum kubectl -n ${space} --file ${file} ${rest}`;
  const [lost] = (await run(saved('get cm -o name'))).match(/db-settings|feature-flags|mail-relay/);
  const [release] = (await run(saved(`get cm ${lost} -o yaml`))).match(/(?<=release: )r\d+/);
  await run(`echo ${lost} > ${answer}`);
  for (const data of [
    `release=${release}0`,
    `old-release=${release}`,
    `release=${release} --from-literal=more=1`,
  ]) {
    await run(`kubectl create cm ${lost} -n ${space} --from-literal=${data}`);
    assert.match(await check(), /^✓✕✓/, data);
    await run(`kubectl delete cm ${lost} -n ${space}`);
  }
  await run(`${saved(`recover cm ${lost}`)} | kubectl apply -f -`);
  await run(`etcdctl del /registry/namespaces/${space}`);
  assert.match(await check(), /^✓.✕/);
});

scene('an API server that points to the wrong etcd is repaired in its manifest', async (stage) => {
  const { page, tab, run, check, expect } = await openTask(stage, 'endpoint');
  assert.match(await run('kubectl get pods'), /6443 was refused/);
  assert.equal(await check(), '✕✓✕');
  await run(`vi ${API_SERVER}`);
  const editor = page.locator('kvorum-manifest textarea');
  const manifest = await until('the manifest', () => editor.inputValue());
  const type = async (text) => {
    await editor.pressSequentially(text);
    await editor.press(text.startsWith(':') ? 'Enter' : 'Escape');
  };
  for (const keys of ['/data-dir', 'ix']) await type(keys);
  assert.equal((await editor.inputValue()).length, manifest.length + 1);
  await type(':q');
  await tab.says('kvorum-manifest [role=status]', /^No write since last change/);
  await type(':q!');
  await run(`vi ${API_SERVER}`);
  await until('the manifest as it was', async () => (await editor.inputValue()) === manifest);
  await editor.fill(manifest.replace(/servers=.*/, 'servers=https://localhost:2379'));
  await type(':wq');
  await editor.waitFor({ state: 'detached' });
  await expect('✓✓✓');

  await press(tab, 'Start again');
  await ready(tab);
  assert.equal(await check(), '✕✓✕');
  await run(...(await page.locator('.solution pre').textContent()).split('\n'));
  await expect('✓✓✓');
});

scene('an API server that points to the wrong etcd works again in a lesson', async (stage) => {
  const { page, tab, run } = await openTask(stage, 'endpoint');
  assert.match(await run('kubectl get ns'), /6443 was refused/);
  await tab.section('Learn');
  await press(tab, 'Get a Deployment back');
  await page.locator('[data-step=now]').waitFor();
  await until('kubectl to work', async () => /default/.test(await run('kubectl get ns')));
});

const LIST = readFileSync(new URL('../../web/lessons/list.txt', import.meta.url), 'utf8');

for (const name of LIST.match(/(?<=^exam-).+(?=\.md$)/gm)) {
  scene(`each check refuses a near miss in the task ${name}`, async (stage) => {
    const task = await openTask(stage, name);
    const refusing = new Set();
    let checks;
    for (const [work, signs] of await NEAR_MISSES[name](task)) {
      await (Array.isArray(work) ? task.run(...work) : work());
      await task.expect(signs);
      checks = signs.length;
      [...signs].forEach((sign, index) => sign === '✕' && refusing.add(index));
    }
    assert.equal(refusing.size, checks, 'a check has no near miss');
  });
}
