// What several scenes do with a page.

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
