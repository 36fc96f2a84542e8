// The page on a phone, as Chromium emulates it: a narrow touch screen, and a browser that is frozen
// in the background.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

/** The screen widths of a small and a typical phone, in pixels. */
const WIDTHS = [360, 390];

/** The minimum height of a touch target, in pixels. The page's style sheet aims for 44. */
const MIN_TARGET_HEIGHT = 40;

scene(
  'the page fits a narrow screen, and its controls are large enough to tap',
  async (stage) => {
    const hub = await stage.hub();
    const browser = await stage.browser(hub);
    const tab = await browser.open('/');
    const cdp = await browser.context.newCDPSession(tab.page);
    await cdp.send('Emulation.setTouchEmulationEnabled', { enabled: true, maxTouchPoints: 5 });
    await tab.leader();
    await tab.put('a/long/key/without/any/space/that/could/be/broken', 'x'.repeat(200));
    await tab.count('1 key');
    for (const width of WIDTHS) {
      const size = { width, height: 740, deviceScaleFactor: 2, mobile: true };
      await cdp.send('Emulation.setDeviceMetricsOverride', size);
      const { pageWidth, smallTargets, smallFonts } = await tab.page.evaluate(
        measure,
        MIN_TARGET_HEIGHT,
      );
      assert.ok(pageWidth <= width, `the page is ${pageWidth} pixels wide on a screen of ${width}`);
      assert.deepEqual(smallTargets, [], 'some controls are too small to tap');
      assert.deepEqual(
        smallFonts,
        [],
        'some fields have a font below 16 px, which makes phones zoom in',
      );
    }
  },
  { chromium: 'it needs DevTools to emulate a phone' },
);

// Runs in the page.
function measure(minHeight) {
  const visible = (selector) =>
    [...document.querySelectorAll(selector)].filter((e) => e.checkVisibility());
  const label = (e) => e.getAttribute('aria-label') ?? (e.textContent.trim() || e.id);
  const fields = visible('input:not([type=checkbox], [type=radio]), textarea, select');
  const isTooSmall = (e) => e.getBoundingClientRect().height < minHeight;
  return {
    pageWidth: document.documentElement.scrollWidth,
    smallTargets: [...visible('button, nav a, .card a'), ...fields].filter(isTooSmall).map(label),
    smallFonts: fields.filter((e) => parseFloat(getComputedStyle(e).fontSize) < 16).map(label),
  };
}

scene(
  'an invited member in a frozen tab does not block writes, and catches up afterwards',
  async (stage) => {
    // Expect connection errors, because the browser closes a frozen page's sockets.
    stage.expects(...HUB_GONE);
    const hub = await stage.hub();
    const desktop = await (await stage.browser(hub)).open('/');
    await desktop.leader();
    const link = (await ctl(hub, 'member', 'invite')).trim();
    const browser = await stage.browser(hub);
    const phone = await browser.open(link.slice(hub.url.length));
    const name = await until('the invited member to have a name', () =>
      new URL(phone.page.url()).searchParams.get('member'),
    );
    await phone.member(name, { role: 'follower', place: /in this tab/ });

    const cdp = await browser.context.newCDPSession(phone.page);
    await cdp.send('Page.setWebLifecycleState', { state: 'frozen' });
    await desktop.member(name, { role: 'stopped' });
    await hub.etcdctl.run('put', 'while', 'it was away');
    await cdp.send('Page.setWebLifecycleState', { state: 'active' });
    const resumed = performance.now();
    await phone.row('while', 'it was away');
    await desktop.member(name, { role: 'follower' });
    console.log(`# back after ${Math.round(performance.now() - resumed)} ms`);
  },
  { chromium: 'it needs DevTools to freeze a page' },
);
