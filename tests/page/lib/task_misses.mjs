// Work that comes near the solution of each task, with the signs of its checks afterwards. The work
// is a list of commands or a function, and goes on from the work before it.

import { until } from '../../lib/until.mjs';
import { MANIFESTS, ready } from './learner.mjs';
import { press } from './page.mjs';

const PKI = '/etc/kubernetes/pki/etcd';
const TLS = `--cacert=${PKI}/ca.crt --cert=${PKI}/server.crt --key=${PKI}/server.key`;
const BUMP = '--bump-revision 1000000000 --mark-compacted';
const API_SERVER = `${MANIFESTS}/kube-apiserver.yaml`;
const OTHER = '/var/lib/etcd-other';

const restore = (file, directory, flags = '') =>
  `etcdutl snapshot restore ${file} --data-dir ${directory} ${flags}`;

/** Runs commands, and starts etcd from a directory. */
const start =
  ({ learner, run }, directory, ...lines) =>
  async () => {
    await run(...lines);
    await learner.startFrom(directory);
  };

async function deleteDeployment({ run }) {
  const [name] = (await run('kubectl get deployments -o name')).match(/(?<=\/).+/);
  await run(`kubectl delete deployment ${name}`);
}

async function stopTwoMembers({ page }) {
  const stop = page.locator('.card').getByRole('button', { name: /^Stop/, includeHidden: true });
  await stop.evaluateAll((all) => all.slice(0, 2).forEach((button) => button.click()));
}

async function writeUnchanged({ page, run }, path) {
  await run(`vi ${path}`);
  const editor = page.locator('kvorum-manifest textarea');
  await until('the manifest', () => editor.inputValue());
  await editor.pressSequentially(':wq');
  await editor.press('Enter');
  await editor.waitFor({ state: 'detached' });
}

async function endpoint(task) {
  const [, app] = await task.details();
  const [servers] = (await task.run(`grep etcd-servers ${API_SERVER}`)).match(/http\S+/);
  const replace = (from, to) => `sed -i 's#${from}#${to}#' ${API_SERVER}`;
  const anew = [`kubectl delete deploy ${app}`, `kubectl create deploy ${app} --image=nginx`];
  return [
    [[replace(servers, 'https://127.0.0.1:2381')], '✕✓✕'],
    [[replace(':2381', ':2379'), `mv ${MANIFESTS}/etcd.yaml /tmp/`], '✓✓✕'],
    [[`mv /tmp/etcd.yaml ${MANIFESTS}/`, ...anew], '✓✕✓'],
  ];
}

async function save(task) {
  const [, file, report] = await task.details();
  const status = (path) => `etcdutl snapshot status ${path} > ${report}`;
  const plain = `etcdctl snapshot save ${file}`;
  // Certificates in variables count like flags, and relative paths like absolute ones.
  const variables = 'export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=server.crt ETCDCTL_KEY=server.key';
  return [
    [[`etcdctl ${TLS} snapshot save /tmp/other.db`, status('/tmp/other.db')], '✕✕✕✕✓✓'],
    [['put between 1', plain, status(file)], '✓✓✕✓✓✓'],
    [[`cd ${PKI}`, variables, plain, status('/tmp/other.db')], '✓✓✓✕✓✓'],
    [() => deleteDeployment(task).then(() => task.run(plain, status(file))), '✓✕✓✓✓✓'],
    [() => task.run(`mv ${API_SERVER} /tmp/`).then(() => stopTwoMembers(task)), '✓✕✓✓✕✕'],
  ];
}

async function restoreTask(task) {
  const [app, file, directory] = await task.details();
  return [
    [[`kubectl create deployment ${app} --image=nginx`], '✕✕✕✓✓'],
    [start(task, OTHER, restore(file, OTHER, BUMP)), '✕✕✓✓✓'],
    [start(task, directory, restore(file, directory)), '✓✓✓✕✓'],
    [() => writeUnchanged(task, API_SERVER), '✓✓✓✕✓'],
    [[`mv ${API_SERVER} /tmp/`], '✓✓✓✕✕'],
  ];
}

async function deleted({ run, details }) {
  const [space, file, answer] = await details();
  const saved = (rest) => `kvorum kubectl -n ${space} --file ${file} ${rest}`;
  const [lost] = (await run(saved('get cm -o name'))).match(/db-settings|feature-flags|mail-relay/);
  const recover = `${saved(`recover cm ${lost}`)} | kubectl apply -f -`;
  const remove = (name) => `kubectl delete cm ${name} -n ${space}`;
  return [
    [[`echo ${lost} > ${answer}`], '✓✕✓✓'],
    [[`echo orders > ${answer}`, recover], '✕✓✓✓'],
    [[`echo ${lost} > ${answer}`, remove('orders')], '✓✓✕✓'],
    [[`mv ${API_SERVER} /tmp/`], '✓✓✕✕'],
  ];
}

async function member(task) {
  const { page, tab, run } = task;
  const [lost] = Object.entries(await tab.cards()).find(([, card]) => card.role === 'stopped');
  // Like etcd, members refuse changes until they have been connected for some seconds.
  const change = (verb) =>
    until(`member ${verb}`, async () => {
      const [id] = (await run('member list')).match(new RegExp(`^\\w+(?=, \\w+, ${lost},)`, 'm'));
      return (await run(`member ${verb} ${id}`)).includes(`${verb}d`);
    });
  // A reload neither undoes the work that is done, nor does the rest.
  const reload = () => page.reload().then(() => ready(tab));
  const add = async () => {
    await press(tab, 'Add a member');
    await tab.says(`[data-node="${lost}"]`, /learner/);
  };
  return [
    [['member add new --peer-urls=https://a:2380'], '✕✓✕✓✓'],
    [() => change('remove').then(reload), '✓✕✓✓✓'],
    [() => add().then(reload), '✓✕✓✓✓'],
    [() => change('promote').then(() => deleteDeployment(task)), '✓✓✓✕✓'],
    [[`mv ${API_SERVER} /tmp/`], '✓✓✓✕✕'],
  ];
}

async function majority(task) {
  const [file, directory] = await task.details();
  const own = ['snapshot save /tmp/own.db', `rm -rf ${directory}`];
  return [
    [[restore(file, directory, BUMP)], '✓✕✕✕✕✓'],
    [start(task, OTHER, restore(file, OTHER, BUMP)), '✓✕✓✓✓✓'],
    [start(task, directory, ...own, restore('/tmp/own.db', directory, BUMP)), '✕✓✓✓✓✓'],
    [[`mv ${API_SERVER} /tmp/`], '✕✓✓✓✕✕'],
  ];
}

/** For each task, a function that takes the open task, and returns its near misses. */
export const NEAR_MISSES = { endpoint, save, restore: restoreTask, deleted, member, majority };
