// A real browser with the installed package: pages for scenes, and a world for lives.mjs.

import { readFile } from 'node:fs/promises';

import { FileServer } from '../../lib/files.mjs';
import { Project } from '../../lib/package.mjs';
import { IN_FIREFOX } from '../../lib/scene.mjs';
import { sleep, until } from '../../lib/until.mjs';

const PAGE = `<!doctype html><link rel="icon" href="data:,"><script type="module">
  import * as kvorum from '/node_modules/kvorum/browser/index.js';
  import { application } from '/application.js';
  const open = (dir) => kvorum.openStore({ dir, thread: '/thread.js' });
  const begin = application(open, (report) => console.log('report ' + JSON.stringify(report)));
  const failure = (call) => call.then(() => 'none', ({ code, message }) => code + ' ' + message);
  Object.assign(globalThis, { kvorum, begin, failure });
</script>`;

/** The package's thread with two faults: a file keeps members from starting, and a message crashes it. */
const THREAD = `
  import '/node_modules/kvorum/browser/thread.js';
  const getDirectory = navigator.storage.getDirectory.bind(navigator.storage);
  navigator.storage.getDirectory = async () => {
    const root = await getDirectory();
    if (await root.getFileHandle('no-start').catch(() => false)) throw new Error('no start');
    return root;
  };
  self.crashes = new BroadcastChannel('crash');
  self.crashes.onmessage = () => { throw new Error('a crash on command'); };
`;

const transition = (type) => dispatchEvent(new PageTransitionEvent(type, { persisted: true }));

export class Site {
  static async start(stage, switches) {
    const project = await Project.unpack(stage.dir);
    await project.write('index.html', PAGE);
    await project.write('blank.html', '<!doctype html><link rel="icon" href="data:,">');
    await project.write('thread.js', THREAD);
    await project.write(
      'application.js',
      await readFile(new URL('application.js', import.meta.url)),
    );
    const server = stage.ends(await FileServer.start(project.dir));
    const browser = await stage.browser(server, switches);
    const { page: control } = await browser.open('/blank.html');
    stage.expects(/a crash on command/);
    return Object.assign(new Site(), { project, server, browser, control });
  }

  sleep = sleep;
  until = (what, holds) => until(what, holds, 90_000);
  #pages = new Set();

  /** Opens a tab in front of the others. Its `run` takes the body of an async function. */
  async openTab(report, url = '/') {
    const { page } = await this.browser.openInWindow(url);
    await until('the page to load', () => page.evaluate('Boolean(globalThis.kvorum)'));
    page.on(
      'console',
      (line) => line.text().startsWith('report ') && report(JSON.parse(line.text().slice(7))),
    );
    this.#pages.add(page);
    // Firefox freezes no tabs, so there they are only hidden.
    const setState = async (state) => {
      tab.isFrozen = state === 'frozen';
      if (!IN_FIREFOX) await this.send('Page.setWebLifecycleState', { state }, page);
    };
    const tab = {
      run: (code) => page.evaluate(`(async () => { ${code} })()`),
      begin: (operation) => page.evaluate(`begin(${JSON.stringify(operation)})`),
      show: () => page.bringToFront(),
      freeze: async () => {
        if (await page.evaluate('!document.hidden')) await this.control.bringToFront();
        await setState('frozen');
      },
      // Chromium caches no page that holds a lock, so the events are imitated.
      leave: async (writeLast) => {
        await this.control.bringToFront();
        await page.evaluate(transition, 'pagehide');
        await writeLast();
        tab.isCached = true;
        await setState('frozen');
      },
      thaw: async () => {
        await setState('active');
        if (tab.isCached) await page.evaluate(transition, 'pageshow');
        tab.isCached = false;
      },
      reload: () => page.reload(),
      kill: () => page.close(),
      /** Whether this tab holds the lock of the directory `data`. */
      owns: () => page.evaluate(ownsLock),
    };
    return tab;
  }

  async tabWith(code) {
    const tab = await this.openTab();
    await tab.run(code);
    return tab;
  }

  async send(method, parameters, page = this.control) {
    return (await this.browser.context.newCDPSession(page)).send(method, parameters);
  }

  failStarts(fails) {
    return this.control.evaluate(async (create) => {
      const root = await navigator.storage.getDirectory();
      if (create) await root.getFileHandle('no-start', { create });
      else await root.removeEntry('no-start').catch(() => {});
    }, fails);
  }

  crash() {
    return this.control.evaluate(() => new BroadcastChannel('crash').postMessage(''));
  }

  clear() {
    // Firefox's driver cannot clear a site's files.
    if (IN_FIREFOX) {
      return this.control.evaluate(
        `import('/node_modules/kvorum/browser/index.js').then((kvorum) => kvorum.deleteDirectory('data'))`,
      );
    }
    return this.send('Storage.clearDataForOrigin', {
      origin: this.server.url,
      storageTypes: 'all',
    });
  }

  async owners() {
    const pages = [...this.#pages].filter((page) => !page.isClosed());
    return (await Promise.all(pages.map((page) => page.evaluate(ownsLock)))).filter(Boolean).length;
  }
}

export function ownsLock(dir = 'data') {
  const own = crypto.randomUUID();
  return navigator.locks.request(own, async () => {
    const { held } = await navigator.locks.query();
    const holderOf = (lock) => held.find(({ name }) => name === lock)?.clientId;
    return holderOf(`kvorum:${dir}`) === holderOf(own);
  });
}
