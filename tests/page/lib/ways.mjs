// The ways to the goal of each step that needs more than its own commands. A step with several ways
// has a list of them.

import { until } from '../../lib/until.mjs';
import { operate } from './health.mjs';
import { press, replay } from './page.mjs';

const commands = async (learner) => learner.run(...(await learner.commands()));

const typed =
  (...lines) =>
  (learner) =>
    learner.run(...lines);

const inTurn =
  (...ways) =>
  async (learner) => {
    for (const way of ways) await way(learner);
  };

/** Presses a button for each of the members that `choose` takes from `[leader, …others]`. */
const members = (choose, name) => async (learner) => {
  for (const member of choose(await learner.leaderFirst())) await learner.member(member, name);
};
const leader = (all) => all.slice(0, 1);
const follower = (all) => all.slice(1, 2);
const firstTwo = (all) => all.slice(0, 2);
const lastTwo = (all) => all.slice(-2);

const cutOff = (choose) => async (learner) => {
  const all = await learner.leaderFirst();
  const [one] = choose(all);
  for (const other of all) if (other !== one) await learner.link(one, other, 'Cut');
};

const links = (state) => async (learner) => {
  const [a, b, c] = await learner.members();
  for (const [one, two] of [a + b, a + c, b + c]) await learner.link(one, two, state);
};

const troubleLink = (state) => async (learner) => {
  const [a, b] = await learner.leaderFirst();
  await learner.link(a, b, state);
};

/** Stops the leader with the button of its card. */
async function stopLeader(learner) {
  const card = learner.page.locator('.card[data-role=leader]');
  await card.getByRole('button', { name: /^Stop/, includeHidden: true }).dispatchEvent('click');
}

async function bringBack(learner) {
  for (const name of await learner.members()) await learner.member(name, 'Restart', 'Start');
}

const unseat = [members(leader, 'Crash'), members(leader, 'Freeze'), stopLeader, cutOff(leader)];
const loseMajority = [members(firstTwo, 'Crash'), members(lastTwo, 'Freeze'), links('Cut')];
const transaction = typed('txn', 'value("counter") = "2"', '', 'put counter 3', '', '');

const startFrom = (directory) => (learner) => learner.startFrom(directory);
const waitFor = (goal) => (learner) => learner.tab.says('.goals [data-reached=true]', goal);

/** Runs the step's commands again until it ends, as a learner does who has asked too early. */
async function askAgain(learner) {
  const { number } = await learner.step();
  const lines = await learner.commands();
  await until('the step', async () => {
    await learner.run(...lines);
    return (await learner.step())?.number !== number;
  });
}

async function grantAndAttach(learner) {
  const [lease] = (await learner.run('lease grant 600')).match(/[0-9a-f]{16}/);
  await learner.run(`put owner me --lease=${lease}`);
}

async function revokeLeases(learner) {
  const leases = (await learner.run('lease list')).match(/[0-9a-f]{16}/g) ?? [];
  await learner.run(...leases.map((lease) => `lease revoke ${lease}`));
}

/** Crashes the member through which the watch runs, after a watch is started if none runs. */
async function crashServer(learner) {
  await commands(learner);
  await waitFor(/A watch on/)(learner);
  const text = await learner.page.locator('[data-step=now] > p').first().textContent();
  await learner.member(text.match(/through member (\w+)/)[1], 'Crash');
}

const locks = ({ page }) => page.getByRole('button', { name: 'Stop lock door' });

/** Has one client hold the lock, and another wait for it. */
async function queueTwo(learner) {
  while ((await locks(learner).count()) < 2) await learner.run('lock door');
}

/** If the second client was not waiting yet when the first stopped, the hint says to try again. */
async function handOver(learner) {
  const hint = learner.page.locator('.near-miss');
  do {
    await queueTwo(learner);
    await hint.waitFor({ state: 'detached' });
    await locks(learner).first().click();
    await learner.page.locator('.near-miss, .lessons .over').first().waitFor();
  } while (await learner.step());
}

const inHealth = (verb) => async (learner) => {
  await learner.tab.section('Health');
  const rows = learner.page.locator('[data-health]');
  const dead = /No answer|not connected|unreachable/i;
  const row = rows.filter({ hasText: verb === 'Remove' ? dead : /learner/ });
  const name = await row.first().getAttribute('data-health');
  await operate(learner.tab, `${verb} ${name}`, /Then/);
};

const pressed = (name) => (learner) => press(learner.tab, name);
const play = (learner) => learner.pressAny('Play');
const size = (count) => (learner) => learner.page.locator('#size').selectOption(count);
const crashAll = members((all) => all, 'Crash');
const says = (selector, text) => (learner) => learner.tab.says(selector, text);

async function putWithLyingDisks(learner) {
  await learner.page.locator('#rules').selectOption('disk');
  await press(learner.tab, 'Put');
  await learner.pressAny('Play');
  await learner.tab.says('.cells [data-stage=applied]:last-child', /(put a\s*[^]*){3}/);
}

const BUMP = 'etcdutl snapshot restore /opt/early.db --data-dir /var/lib/etcd-bumped';

const WAYS = {
  'purpose: Lose a machine': unseat,
  'purpose: Bring it back': bringBack,
  'quorum: Slow a link down': [troubleLink('Slow'), troubleLink('Cut')],
  'quorum: Mend the link': links('Up'),
  'leader: Crash it': unseat,
  'leader: Watch it slowly': (learner) => replay(learner.tab),
  'leader: Bring it back': bringBack,
  'majority: Crash two members': loseMajority,
  'majority: Bring one back': bringBack,
  'majority: Bring back the other one': bringBack,
  'reads: Leave one member behind': [cutOff(follower), cutOff(leader)],
  'reads: Mend the links': links('Up'),
  'watch: Take its member away': crashServer,
  'watch: Bring the member back': bringBack,
  'compare: Compare first': transaction,
  'compare: Do it again': transaction,
  'lease: Attach a key': grantAndAttach,
  'lease: Wait': revokeLeases,
  'lease: Ask for it again': queueTwo,
  'lease: Hand it over': handOver,
  'members: Lose a member': members(follower, 'Crash'),
  'members: Remove it first': inHealth('Remove'),
  'members: Add a learner': pressed('Add a member'),
  'members: Promote it': inHealth('Promote'),
  'backup: Start etcd from it': startFrom('/var/lib/etcd-restored'),
  "kubernetes: Crash etcd's leader": unseat,
  'kubernetes: Scale without it': askAgain,
  'kubernetes-outage: Lose the majority': loseMajority,
  'kubernetes-outage: Find the cause': [
    typed('kubectl get --raw /readyz'),
    typed('etcdctl endpoint health --cluster'),
  ],
  'kubernetes-outage: Mend it': inTurn(bringBack, askAgain),
  'kubernetes-restore: Start etcd from it': startFrom('/var/lib/etcd-from-backup'),
  'kubernetes-restore: Ask kubectl': [
    inTurn(pressed('Restart the API server'), askAgain),
    inTurn((learner) => learner.moveApiServer(), askAgain),
  ],
  'kubernetes-revisions: Restore it': inTurn(commands, startFrom('/var/lib/etcd-plain')),
  'kubernetes-revisions: Do it right': [
    inTurn(commands, startFrom('/var/lib/etcd-bumped')),
    inTurn(
      typed(`${BUMP} --bump-revision 10000 --mark-compacted`),
      startFrom('/var/lib/etcd-bumped'),
    ),
  ],
  'slowly: Let it begin': play,
  'slowly: Take the leader away': ['Crash', 'Freeze', 'Cut off'].map((name) =>
    inTurn(members(leader, name), play),
  ),
  'slowly: Ask why': inTurn((learner) => learner.pressAny('Why?'), bringBack, play),
  'minority: Wait for a leader': play,
  'minority: Cut it off, and write': inTurn(members(leader, 'Cut off'), pressed('Put'), play),
  'minority: Let the others go on': play,
  'minority: Bring them together': inTurn(pressed('Restore all links'), play),
  'odd: Take four': size('4'),
  'odd: Lose two': [firstTwo, lastTwo].map((two) => inTurn(members(two, 'Crash'), play)),
  'odd: Take five': size('5'),
  'odd: Lose two again': [firstTwo, lastTwo].map((two) => inTurn(members(two, 'Crash'), play)),
  'disks: Write something': inTurn(play, waitFor(/leads/), pressed('Put')),
  'disks: Crash them all': crashAll,
  'disks: Read it': inTurn(bringBack, play, says('[data-role=leader]', /./), (learner) =>
    learner.pressAny('Get'),
  ),
  'disks: Now with disks that lie': inTurn(putWithLyingDisks, crashAll, bringBack),
};

/** The ways to the goal of a step. Each takes a learner. */
export const waysOf = (lesson, title) => [WAYS[`${lesson}: ${title}`] ?? commands].flat();
