// A learner who does things out of order, twice and in other ways can always finish a lesson. In each
// step the learner first acts at random, then starts the step again, and takes one of the ways to its
// goal. KVORUM_SEED repeats the choices of one seed, and KVORUM_SHOTS=1 saves a picture of each step.

import { readFileSync } from 'node:fs';

import { scene } from '../lib/scene.mjs';
import { seeds } from '../lib/seeds.mjs';
import { withText } from '../lib/timeouts.mjs';
import { sleep, until } from '../lib/until.mjs';
import { Learner, PREPARED_MS, SCENE_MS } from './lib/learner.mjs';
import { shoot } from './lib/page.mjs';
import { waysOf } from './lib/ways.mjs';

const SEEDS = seeds(3);
/** In `reads`, this seed moves the terminal to the first follower before a step cuts one off. */
const FIXED_SEEDS = { reads: [1798833718] };
const DETOURS_PER_STEP = 3;
/** A learner presses Ctrl-C after this time. The test holds whether or not the command has ended. */
const IMPATIENCE_MS = 700;

const read = (file) => readFileSync(new URL(`../../web/lessons/${file}`, import.meta.url), 'utf8');

/** Returns a function that picks one item of a list. */
function picker(seed, name) {
  let state = [...name].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) >>> 0, seed);
  return (items) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return items[(state >>> 16) % items.length];
  };
}

async function typeImpatiently(learner, line) {
  const ended = learner.run(line).then(() => true);
  // On a busy machine, the first Ctrl-C may come before the command, and `txn` would read for ever.
  while (!(await Promise.race([ended, sleep(IMPATIENCE_MS)]))) {
    await learner.page.getByRole('textbox', { name: 'Command' }).press('Control+c');
  }
}

/** What a learner may do at any time in this lesson. Each detour says what it has done. */
function detours(learner, text, pick) {
  const member = async (...buttons) => {
    const [name, button] = [pick(await learner.members()), pick(buttons)];
    await learner.member(name, button, 'Restart', 'Start', 'Resume');
    return `${button} or bring back ${name}`;
  };
  const guess = () => learner.guess().then(() => 'guess');
  if (!learner.run) {
    const buttons = ['Put', 'Get', 'Play', 'Pause', 'Undo', 'Restore all links'];
    const button = (name = pick(buttons)) => learner.pressAny(name).then(() => name);
    const choose = async (
      [id, value] = pick([
        ['size', '2'],
        ['size', '5'],
        ['rules', 'disk'],
      ]),
    ) => {
      await learner.page.locator(`#${id}`).selectOption(value);
      return `${id} ${value}`;
    };
    return [() => member('Crash', 'Freeze', 'Cut off'), button, button, choose, guess];
  }
  const own = [...text.matchAll(/^try: ([^{\n]*)$/gm)].map(([, line]) => line);
  const keys = [...text.matchAll(/^try: put (\S+)/gm)].map(([, key]) => `del ${key}`);
  const apps = [...text.matchAll(/^try: kubectl create (deployment \S+)/gm)];
  const lines = [...own, ...own, ...keys, ...apps.map(([, app]) => `kubectl delete ${app}`)];
  const directories = [...text.matchAll(/^try: .* --data-dir (\S+)/gm)].map(([, path]) => path);
  const type = (line = pick([...lines, 'rm -rf /opt/exam.db /opt/cluster.db /opt/early.db'])) =>
    typeImpatiently(learner, line).then(() => line);
  const link = async ([a, b] = pick(['12', '13', '23']), state = pick(['Cut', 'Slow', 'Up'])) => {
    const names = await learner.members();
    if (names.includes(a) && names.includes(b)) await learner.link(a, b, state);
    return `${state} ${a}-${b}`;
  };
  const start = (path = pick(directories)) => learner.startFrom(path).then(() => `start ${path}`);
  const all = [type, type, type, () => member('Crash', 'Freeze'), link, guess];
  return directories.length > 0 ? [...all, start] : all;
}

async function play(stage, name, text, seed) {
  const isLab = /^stage: lab$/m.test(text);
  const learner = await Learner.open(stage, `${isLab ? 'lab&' : ''}lesson=${name}`);
  if (isLab) for (let faster = 0; faster < 4; faster += 1) await learner.pressAny('Faster');
  const pick = picker(seed, name);
  const [possible, visited, story] = [detours(learner, text, pick), new Set(), []];
  try {
    for (let step = await learner.step(); step; step = await learner.step()) {
      if (!visited.has(step.number)) {
        visited.add(step.number);
        for (let count = 0; count < DETOURS_PER_STEP; count += 1)
          story.push(await pick(possible)());
        await learner.startAgain();
        story.push('start again');
      }
      await learner.guess();
      const current = await learner.step();
      // A step that has ended by itself leads to one whose cluster is not prepared.
      if (!current || !visited.has(current.number)) continue;
      if (process.env.KVORUM_SHOTS) await shoot(learner.tab, `lesson-${name}-${current.number}`);
      story.push(`solve "${current.title}"`);
      await pick(waysOf(name, current.title))(learner);
      const hasEnded = async () => (await learner.step())?.number !== current.number;
      await until(`the end of "${current.title}"`, hasEnded, PREPARED_MS);
    }
  } catch (error) {
    throw withText(error, `after: ${story.join('; ')}`);
  }
  await learner.tab.says('.lessons .over', /Lesson complete/);
}

for (const file of read('list.txt').match(/^\S+\.md$/gm)) {
  const [name, text] = [file.replace('.md', ''), read(file)];
  if (/^task: yes$/m.test(text)) continue;
  for (const seed of new Set([...SEEDS, ...(FIXED_SEEDS[name] ?? [])])) {
    scene(
      `${name} can be finished after the detours of seed ${seed}`,
      (stage) => play(stage, name, text, seed),
      { timeout: SCENE_MS },
    );
  }
}
