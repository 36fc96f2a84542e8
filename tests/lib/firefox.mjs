// Runs the browser tests in Firefox instead of Chromium. Playwright drives it by WebDriver BiDi.
// Playwright 1.65 needs a command that Firefox 153 lacks, so package.json pins 1.64.

import { appendFile, cp, readlink, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import { Browser } from './browser.mjs';
import { need } from './env.mjs';

const SITE = 'firefox-site';

// Firefox's driver cannot run code in a Worker, and the page's Content-Security-Policy forbids `eval`. So
// the code is written to a file in the site, and this listener in each Worker imports that file.
// Two Workers on one channel would answer each other's answers without end. So each tab's control Worker
// (see control.mjs) uses its whole name, which is unique.
const LISTENER = `
self.testChannel = new BroadcastChannel('test ' + (self.name.endsWith(' control') ? self.name : self.name.split(' ').at(-1)));
self.testChannel.onmessage = async ({ data: { script, arg } }) => {
  const result = script && await import(script).then((module) => module.default(arg))
    .then((value) => ({ value }), (error) => ({ error: String(error) }));
  self.testChannel.postMessage({ script, ...result });
};`;

/** Copies the site into a test's directory, and adds `LISTENER` to its Worker script. */
export async function siteForFirefox(dir, from = need('KVORUM_SITE')) {
  const site = join(dir, SITE);
  await cp(from, site, { recursive: true });
  await appendFile(join(site, 'browser.js'), LISTENER);
  await rm(join(site, 'browser.js.br'), { force: true });
  return site;
}

/** Calls `work(arg)` in the Worker of the member `name`. */
async function evaluate({ page }, site, name, work, arg) {
  const script = `/test-${crypto.randomUUID()}.js`;
  await writeFile(join(site, script), `export default ${work};`);
  return page.evaluate(
    ([worker, request]) =>
      new Promise((resolve, reject) => {
        const channel = new BroadcastChannel(
          `test ${worker === 'control' ? window.controlName : worker}`,
        );
        // Ping until the Worker answers, because a new Worker may not be listening yet.
        let pinging = setInterval(() => channel.postMessage({}), 50);
        channel.onmessage = ({ data }) => {
          if (pinging) channel.postMessage(request);
          pinging = clearInterval(pinging);
          if (data.script !== request.script) return;
          channel.close();
          if (data.error) reject(new Error(data.error));
          else resolve(data.value);
        };
      }),
    [name, { script, arg }],
  );
}

export class Firefox extends Browser {
  /** Starts Firefox. A switch `--pref=NAME=JSON` sets one of its preferences. */
  async start() {
    const prefs = this.switches
      .filter((text) => text.startsWith('--pref='))
      .map((text) => text.split('='));
    const { firefox } = await import('playwright-core');
    this.context = await firefox.launchPersistentContext(this.profile, {
      channel: 'moz-firefox',
      executablePath: need('FIREFOX'),
      args: ['--width=1280', '--height=1000'],
      downloadsPath: dirname(this.profile),
      viewport: null,
      // Playwright turns off the throttling of hidden tabs. These are Firefox's defaults.
      firefoxUserPrefs: {
        'dom.min_background_timeout_value': 1000,
        'dom.min_background_timeout_value_without_budget_throttling': 1000,
        'dom.timeout.enable_budget_timer_throttling': true,
        ...Object.fromEntries(prefs.map(([, name, value]) => [name, JSON.parse(value)])),
      },
      ignoreHTTPSErrors: this.switches.includes('--ignore-certificate-errors'),
    });
    return this;
  }

  /** Does nothing, because `start` has already set the download directory. */
  async saves() {}

  async open(path) {
    return this.#withWorkers(await super.open(path));
  }

  async opens(act) {
    return this.#withWorkers(await super.opens(act));
  }

  #withWorkers(tab) {
    const site = join(dirname(this.profile), SITE);
    tab.worker = async (name) => ({
      evaluate: (work, arg) => evaluate(tab, site, name, work, arg),
    });
    return tab;
  }

  /** Opens a tab in the first tab's window, by `window.open`: Playwright would open a new window. */
  openInWindow(path) {
    const [first] = this.tabs;
    if (!first) return this.open(path);
    return this.opens(() =>
      first.page.evaluate((url) => {
        window.open(url, '_blank', 'noopener');
      }, path),
    );
  }

  async kill() {
    const { context } = this;
    this.context = null;
    if (!context) return;
    // The profile's lock contains Firefox's process id, which is also the id of its process group.
    try {
      const [, pid] = (await readlink(join(this.profile, 'lock'))).split('+');
      process.kill(-pid, 'SIGKILL');
    } catch (error) {
      // Firefox may be gone already: it exits when its last tab is closed.
      if (!['ESRCH', 'ENOENT'].includes(error.code)) throw error;
    } finally {
      await context.close().catch(() => {});
    }
  }
}
