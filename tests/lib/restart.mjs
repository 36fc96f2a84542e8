// The usage that Chromium has stored for an origin.

import { once } from 'node:events';

/** Quits the browser, starts it again, and returns the bytes that it counts for a page. */
export async function usageAfterRestart(browser, path) {
  // Chromium may count anew after a kill.
  const ended = once(browser.child, 'exit');
  const session = await browser.playwright.newBrowserCDPSession();
  session.send('Browser.close').catch(() => {});
  await ended;
  await browser.kill();
  await browser.start();
  const { page } = await browser.open(path);
  return page.evaluate(async () => (await navigator.storage.estimate()).usage);
}
