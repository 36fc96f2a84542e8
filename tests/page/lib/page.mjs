// What several scenes do with a page.

import { dirname, join } from 'node:path';

import { need } from '../../lib/env.mjs';
import { until } from '../../lib/until.mjs';

/** Without this switch, Chromium gives hidden tabs no CPU time on a busy machine. */
export const KEEP_PRIORITY = '--disable-renderer-backgrounding';

export const button = ({ page }, name) => page.getByRole('button', { name, exact: true });

export const press = (tab, name) => button(tab, name).click();

/** All text of a page, hidden or not, with what its fields hold. */
export const wholeText = ({ page }) =>
  page.evaluate(() => {
    const fields = [...document.querySelectorAll('input, textarea')].map((field) => field.value);
    return [document.body.innerHTML, ...fields].join('\n');
  });

/** Keeps the text of what the page downloads from now on. Returns a function that waits for one. */
export async function downloads({ page }) {
  await page.evaluate(() => {
    self.downloaded = [];
    URL.createObjectURL = (blob) => {
      blob.text().then((text) => self.downloaded.push(text));
      return '#';
    };
    HTMLAnchorElement.prototype.click = () => {};
  });
  return () => until('a download', () => page.evaluate(() => self.downloaded.shift()));
}

/** A running server, and a tab with its page. `fill` gets its etcdctl first. */
export async function serverWithPage(stage, fill, path = '/#/keys') {
  const [server] = await stage.servers(['a']);
  await until('the server to serve', () =>
    server.etcdctl.run('endpoint', 'health').then(() => true),
  );
  await fill(server.etcdctl);
  const tab = await (await stage.browser(server)).open(path);
  return { server, etcdctl: server.etcdctl, tab };
}

/** The hint of the first screen, and the answer to its form. */
export const HINT = '.next-step p';
export const ANSWER = '.at-hand p';

/** Crashes the leader in the drawing, once the first key is stored. */
export async function crashLeader(tab, timeout) {
  await tab.says(HINT, /^A majority has stored/, timeout);
  await tab.page.locator('.node[data-role=leader]').press('Enter', { timeout });
  await button(tab, 'Crash').click({ timeout });
}

/** Crashes the leader from the first screen, and reads the first key from the others. */
export async function surviveCrash(tab, within) {
  await crashLeader(tab, within);
  await tab.says(HINT, /^Member . leads without member/, within);
  await press(tab, 'Get it');
  await tab.says(ANSWER, /^“value1”/, within);
}

/** Replays the last election. Returns its steps. */
export async function replay(tab) {
  await press(tab, 'Replay the election slowly');
  await tab.says('.replayed', /\S/);
  return stepThrough(tab);
}

/**
 * Steps through the replay that is playing, and fails at a step with two leaders. Returns each step's
 * caption, and what its first message says.
 */
export function stepThrough(tab) {
  return tab.page.evaluate(async () => {
    const text = (selector) => document.querySelector(selector)?.textContent;
    const click = (button) => {
      button.click();
      return new Promise((resume) => setTimeout(resume));
    };
    const steps = [];
    for (; text('.replayed'); await click(document.querySelector('.live .next'))) {
      const leaders = document.querySelectorAll('.node[data-role=leader]');
      if (leaders.length > 1) throw new Error(`two leaders at: ${text('.replayed')}`);
      steps.push(`${text('.replayed')} ${text('.flight text') ?? ''}`);
    }
    return steps;
  });
}

/** Saves a screenshot in the directory `shots`, beside the site. */
export const shoot = ({ page }, name) =>
  page.screenshot({ path: join(dirname(need('KVORUM_SITE')), 'shots', `${name}.png`) });

/** Waits until this many elements can be clicked in their middle, without scrolling. */
export const inSight = ({ page }, selector, count) =>
  until(`${count} of ${selector} to be in sight`, async () => {
    const seen = await page.locator(selector).evaluateAll((all) => {
      const isOnTop = (element) => {
        const { x, y, width, height } = element.getBoundingClientRect();
        const top = document.elementFromPoint(x + width / 2, y + height / 2);
        return (element.closest('[data-node]') ?? element).contains(top);
      };
      return all.filter(isOnTop).map((element) => element.textContent || element.tagName);
    });
    if (seen.length !== count) throw new Error(seen.join(' | '));
    return true;
  });

/** Cuts both links of a member. */
export async function cutOff(tab, member) {
  const name = new RegExp(`^Link between (${member} and|. and ${member})`);
  for (const link of await tab.page.getByRole('button', { name }).all()) {
    await link.press('Enter');
    await press(tab, 'Cut');
  }
}
