// The first visit on a slow device.

import { scene } from '../lib/scene.mjs';
import { ANSWER, surviveCrash } from './lib/page.mjs';

const PATIENCE_MS = 90_000;

async function takeFirstSteps(tab) {
  await tab.page.getByRole('button', { name: 'Put it' }).click({ timeout: PATIENCE_MS });
  await tab.says(ANSWER, /^Stored, /, PATIENCE_MS);
  await surviveCrash(tab, PATIENCE_MS);
}

// Runs in the page: it stalls after asking for its first lock, and after the first click.
function stall(ms) {
  const busy = () => {
    for (const end = performance.now() + ms; performance.now() < end;);
  };
  const { locks } = navigator;
  const request = locks.request.bind(locks);
  locks.request = (name, ...rest) => {
    if (name.startsWith('kvorum/default/')) {
      locks.request = request;
      queueMicrotask(busy);
    }
    return request(name, ...rest);
  };
  addEventListener('click', () => setTimeout(busy), { once: true });
}

scene('the members start, and a put arrives, although the page stalls', async (stage) => {
  const site = await stage.site({ 'assets/focus.js': (text) => `${text}\n(${stall})(2500);` });
  const browser = await stage.browser(await stage.hub({ site }));
  await takeFirstSteps(await browser.open('/'));
});

scene(
  'the first minute works with a tenth of the CPU',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('about:blank');
    const devTools = await tab.page.context().newCDPSession(tab.page);
    await devTools.send('Emulation.setCPUThrottlingRate', { rate: 10 });
    await tab.page.goto(hub.url);
    await takeFirstSteps(tab);
  },
  { chromium: 'it throttles the CPU by DevTools', timeout: 300_000 },
);
