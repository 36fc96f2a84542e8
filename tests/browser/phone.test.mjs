// The page on a phone, as far as Chromium can play one: a narrow screen, a thumb, and other apps in
// front of the browser.

import assert from 'node:assert/strict';

import { ctl } from './lib/etcdctl.mjs';
import { HUB_GONE, scene } from './lib/scene.mjs';
import { until } from './lib/until.mjs';

/** The widths of small and usual phones. */
const WIDTHS = [360, 390];

/** What a thumb hits, in pixels: the page's own measure is 44. */
const THUMB = 40;

scene('the page fits a phone and a thumb', async (stage) => {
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
    const { wide, small, zooms } = await tab.page.evaluate(measure, THUMB);
    assert.ok(wide <= width, `the page is ${wide} pixels wide on a screen of ${width}`);
    assert.deepEqual(small, [], 'too small for a thumb');
    assert.deepEqual(zooms, [], 'a phone zooms in on these fields');
  }
}, { chromium: 'it needs DevTools to play a phone' });

// Runs in the page.
function measure(thumb) {
  const seen = (of) => [...document.querySelectorAll(of)].filter((e) => e.checkVisibility());
  const called = (e) => e.getAttribute('aria-label') ?? (e.textContent.trim() || e.id);
  const fields = seen('input:not([type=checkbox], [type=radio]), textarea, select');
  const low = (e) => e.getBoundingClientRect().height < thumb;
  return {
    wide: document.documentElement.scrollWidth,
    small: [...seen('button, nav a, .card a'), ...fields].filter(low).map(called),
    zooms: fields.filter((e) => parseFloat(getComputedStyle(e).fontSize) < 16).map(called),
  };
}

scene('a guest behind other apps holds up nobody, and comes back', async (stage) => {
  // A frozen page's sockets are closed.
  stage.expects(...HUB_GONE);
  const hub = await stage.hub();
  const home = await (await stage.browser(hub)).open('/');
  await home.leader();
  const link = (await ctl(hub, 'member', 'invite')).trim();
  const browser = await stage.browser(hub);
  const phone = await browser.open(link.slice(hub.url.length));
  const name = await until('the guest to have a name', () =>
    new URL(phone.page.url()).searchParams.get('member'));
  await phone.member(name, { role: 'follower', place: /in this tab/ });

  const cdp = await browser.context.newCDPSession(phone.page);
  await cdp.send('Page.setWebLifecycleState', { state: 'frozen' });
  await home.member(name, { role: 'stopped' });
  await hub.etcdctl.run('put', 'while', 'it was away');
  await cdp.send('Page.setWebLifecycleState', { state: 'active' });
  const back = performance.now();
  await phone.row('while', 'it was away');
  await home.member(name, { role: 'follower' });
  console.log(`# back after ${Math.round(performance.now() - back)} ms`);
}, { chromium: 'it needs DevTools to stop a page' });
