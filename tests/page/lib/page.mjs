// What several scenes do with a page.

import { dirname, join } from 'node:path';

import { need } from '../../lib/env.mjs';
import { until } from '../../lib/until.mjs';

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

/** Crashes the leader from the first screen, and reads the first key from the others. */
export async function surviveCrash(tab, within) {
  await button(tab, 'Crash the leader').click({ timeout: within });
  await tab.says(HINT, /^Member . leads without member/, within);
  await press(tab, 'Get it');
  await tab.says(ANSWER, /^“value1”/, within);
}

/** Steps through a replay of the last election. Returns each step's caption and legend. */
export async function replay(tab) {
  await press(tab, 'Replay the election slowly');
  return tab.page.evaluate(async () => {
    const caption = () => document.querySelector('.replayed')?.textContent;
    const step = (way) => {
      document.querySelector(`[aria-label="Step ${way}"]`).click();
      return new Promise((resume) => setTimeout(resume));
    };
    do await step('back');
    while (!caption().startsWith('1/'));
    const steps = [];
    for (; caption(); await step('forward')) {
      const signs = document.querySelectorAll('.legend li:not([hidden]) [data-kind]');
      steps.push(
        `${caption()} ${[...signs].map((sign) => sign.dataset.kind).filter((kind) => kind !== 'timer')}`,
      );
    }
    return steps;
  });
}

/** Saves a screenshot in the directory `shots`, beside the site. */
export const shoot = ({ page }, name) =>
  page.screenshot({ path: join(dirname(need('KVORUM_SITE')), 'shots', `${name}.png`) });
