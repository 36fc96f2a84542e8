// A learner at an open lesson or task: what they can do, and what they see.

import { need } from '../../lib/env.mjs';
import { FileServer } from '../../lib/files.mjs';
import { until } from '../../lib/until.mjs';
import { openTerminal } from './terminal.mjs';

export const PRACTICE = '/?cluster=~practice&hub=none';
export const MANIFESTS = '/etc/kubernetes/manifests';

/** Longer than the page itself waits for a preparation. */
export const PREPARED_MS = 240_000;
/** The bound of a scene with several preparations. */
export const SCENE_MS = 900_000;

const READY = '.lessons :is(.goals, .guess, .task, footer .over)';

/** Waits until a lesson shows its step, or a task its text. What is done before does not count. */
export const ready = ({ page }) => page.locator(READY).first().waitFor({ timeout: PREPARED_MS });

/** Opens a lesson in a new browser, on a page without a hub. */
export async function openLessonTab(stage, query) {
  const host = stage.ends(await FileServer.start(need('KVORUM_SITE')));
  const browser = await stage.browser(host);
  const tab = await browser.open(query.startsWith('lab') ? `/?${query}` : `${PRACTICE}&${query}`);
  await browser.saves(stage.dir);
  await ready(tab);
  return tab;
}

export class Learner {
  static async open(stage, query) {
    const tab = await openLessonTab(stage, query);
    const learner = Object.assign(new Learner(), { tab, page: tab.page });
    if (query.startsWith('lab')) return learner;
    // A task opens the terminal by itself.
    const isOpen = (await tab.page.locator('.task').count()) > 0;
    learner.run = await openTerminal(tab, { isOpen });
    return learner;
  }

  /** The number and the title of the current step; `undefined` at the end of the lesson. */
  step() {
    return this.page.evaluate(() => {
      const step = document.querySelector('[data-step=now]');
      const title = step?.querySelector('h3').textContent.replace(/ \(now\)$/, '');
      return step ? { number: Number(step.dataset.number), title } : undefined;
    });
  }

  /** Starts the step again. At a lesson's end, does nothing. */
  async startAgain() {
    await this.page.evaluate(() => document.querySelector('.again > button')?.click());
    await ready(this.tab);
  }

  /** Gives the first answer, if the step asks a question. */
  async guess() {
    await ready(this.tab);
    await this.page.evaluate(() => document.querySelector('.guess button')?.click());
    await ready(this.tab);
  }

  /** The commands that the current step offers. */
  async commands() {
    const names = this.page.locator('[data-step=now] .commands button:first-of-type .unseen');
    return (await names.allTextContents()).map((line) => line.trim());
  }

  /** The names of the members that match a selector in the drawing. */
  members(selector = '') {
    const nodes = this.page.locator(`[data-node]${selector}`);
    return nodes.evaluateAll((all) => all.map((node) => node.dataset.node));
  }

  /** The leader's name first, and then those of the other members. */
  async leaderFirst() {
    const [leader] = await until('one leader', async () => {
      const leaders = await this.members('[data-role=leader]');
      return leaders.length === 1 && leaders;
    });
    return [leader, ...(await this.members()).filter((name) => name !== leader)];
  }

  /** Picks a member, and presses the first of these buttons that it has, if any. */
  member(name, ...buttons) {
    return this.#operate(`[data-node="${name}"]`, buttons);
  }

  link(a, b, state) {
    const [one, two] = [a, b].sort();
    return this.#operate(`[aria-label^="Link between ${one} and ${two}"]`, [state]);
  }

  async #operate(selector, buttons) {
    // The Lab has neither a terminal nor sections.
    if (this.run) await this.tab.section('Cluster');
    const part = this.page.locator(selector);
    if ((await part.getAttribute('aria-pressed')) !== 'true') await part.press('Enter');
    await this.page.locator(`${selector}[aria-pressed=true]`).waitFor({ state: 'attached' });
    await this.pressAny(...buttons);
  }

  /** Presses the first of these buttons that is there, if any. */
  pressAny(...names) {
    return this.page.evaluate((wanted) => {
      const all = [...document.querySelectorAll('main button')];
      const named = (name) => all.find((one) => one.textContent.trim() === name);
      wanted.map(named).find(Boolean)?.click();
    }, names);
  }

  /** Names a directory in etcd's manifest, with vi. Returns whether etcd has started from it. */
  async startFrom(directory) {
    await this.run(`vi ${MANIFESTS}/etcd.yaml`);
    const editor = this.page.locator('kvorum-terminal kvorum-manifest');
    const manifest = await until('the manifest', () => editor.locator('textarea').inputValue());
    const edited = manifest.replace(/ path: \/var\/lib\/etcd.*/, ` path: ${directory}`);
    await editor.locator('textarea').fill(edited);
    await editor.getByRole('button').click();
    // The editor closes unless it refuses, and the next command waits for the restore.
    await editor.filter({ has: this.page.locator('.error:empty') }).waitFor({ state: 'detached' });
    const hasStarted = (await editor.count()) === 0;
    await this.run('pwd');
    return hasStarted;
  }

  /** Restarts the API server as on a real node. */
  moveApiServer() {
    const name = 'kube-apiserver.yaml';
    return this.run(`sudo mv ${MANIFESTS}/${name} /tmp/`, `sudo mv /tmp/${name} ${MANIFESTS}/`);
  }
}
