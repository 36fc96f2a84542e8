// The memory of a browser, on Linux.

import { readFile } from 'node:fs/promises';

/** The most memory that one of the browser's processes has had, in MiB. */
export async function peak(browser) {
  const renderers = (await browser.processes()).filter(({ type }) => type === 'renderer');
  const peaks = await Promise.all(
    renderers.map(async ({ id }) =>
      Number(/VmHWM:\s*(\d+)/.exec(await readFile(`/proc/${id}/status`, 'utf8'))[1]),
    ),
  );
  return Math.round(Math.max(...peaks) / 1024);
}
