// Tests the Run buttons next to the commands in the HTML manual.

import { scene } from '../lib/scene.mjs';

scene('an example of the manual runs on the cluster of this browser', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  const { page } = await browser.opens(() =>
    tab.page.getByRole('link', { name: 'Manual' }).click(),
  );
  await page.getByRole('link', { name: 'etcdctl', exact: true }).first().click();
  await page.getByRole('button', { name: 'Run kvorum ctl put config/color red' }).click();
  const terminal = page.frameLocator('iframe.terminal');
  await terminal.getByText('OK', { exact: true }).waitFor();
  await page.getByRole('button', { name: 'Run kvorum ctl get config/ --prefix' }).click();
  await terminal.locator('.out', { hasText: 'config/color' }).waitFor();
});
