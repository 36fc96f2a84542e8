// The film at the head of README: the first minute, with two tabs side by side.
// It is docs/page.webp, an animated WebP of what the tests' browser has
// seen. `cargo xtask figures film` makes it anew, and also the picture of shared links.

import { writeFile } from 'node:fs/promises';

import { scene } from '../lib/scene.mjs';
import { sleep } from '../lib/until.mjs';
import { crashLeader } from '../page/lib/page.mjs';

const [WIDTH, HEIGHT] = [1280, 720];
const QUALITY = 70;
const FILE = new URL('../../docs/page.webp', import.meta.url);
const PREVIEW = new URL('../../web/assets/preview.png', import.meta.url);
const FRAME_MS = 2800;

/** A window for each tab, under the tab's title. */
const desktop = (tabs) => `<body style="display: flex; gap: 16px; justify-content: center; margin: 12px 0;
  background: #39443f; font: 600 15px system-ui">${tabs.map(({ title, shot }) => `<div>
  <div style="width: fit-content; padding: 8px 16px; border-radius: 9px 9px 0 0; background: #f5f6f4">${title} &ensp;×</div>
  <img style="display: block" src="data:image/png;base64,${shot.toString('base64')}"></div>`).join('')}`;

scene('the picture of shared links', async (stage) => {
  const tab = await (await stage.browser(await stage.hub())).open('/');
  const { page } = tab;
  await page.setViewportSize({ width: 1200, height: 630 });
  await tab.leader();
  await page.getByRole('button', { name: 'Put it' }).click();
  await crashLeader(tab);
  await tab.says('.next-step', /leads without/);
  await page.keyboard.press('Escape');
  await page.evaluate(() => {
    for (const part of document.querySelectorAll('.top > :not(h1), .dock, .controls, .next-step button')) part.hidden = true;
  });
  await sleep(1500);
  await page.evaluate(() => document.activeElement.blur());
  await writeFile(PREVIEW, await page.screenshot());
});

scene('the film of the page', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  const moments = [];
  const film = async (hint, ...tabs) => {
    await tab.says('.next-step p', hint);
    moments.push([]);
    for (const { page } of tabs) {
      await page.bringToFront();
      await page.setViewportSize({ width: WIDTH / 2 - 20, height: HEIGHT - 58 });
      await sleep(1500);
      moments.at(-1).push({ title: await page.title(), shot: await page.screenshot() });
    }
  };
  const press = (name) => tab.page.locator('.live').getByRole('button', { name }).click();
  await film(/^Each member/, tab);
  await press('Put it');
  await film(/^A majority/, tab);
  const own = await browser.opens(() => press('Give the leader its own tab'));
  await film(/leads from another tab/, tab, own);
  await own.close();
  await (await tab.show()).says('.replayed', /has closed/);
  for (const step of [/has closed/, /trial/, /for real/, /its only vote/, /new leader/]) {
    while (!step.test(await tab.page.textContent('.replayed'))) await press('Next');
    await film(/leads without/, tab);
  }
  await press('Skip');
  await press('Get it');
  await film(/leads without/, tab);
  await press(/^Bring member/);
  await film(/^All members are back/, tab);

  const { page } = await browser.open('about:blank');
  await page.setViewportSize({ width: WIDTH, height: HEIGHT });
  const cdp = await browser.context.newCDPSession(page);
  const frames = [];
  // The loop begins and ends with both tabs, because a reader may see only its first frame.
  for (const tabs of [...moments.slice(2), ...moments.slice(0, 3)]) {
    await page.setContent(desktop(tabs));
    const { data } = await cdp.send('Page.captureScreenshot', { format: 'webp', quality: QUALITY });
    frames.push(Buffer.from(data, 'base64'));
  }
  await writeFile(FILE, animated(frames));
  console.log(`# ${frames.length} frames`);
}, { timeout: 600_000 });

// An animation of still pictures: https://developers.google.com/speed/webp/docs/riff_container
function animated(frames) {
  const number = (value, bytes) => {
    const out = Buffer.alloc(bytes);
    out.writeUIntLE(value, 0, bytes);
    return out;
  };
  const chunk = (name, ...parts) => {
    const body = Buffer.concat(parts);
    const pad = Buffer.alloc(body.length % 2);
    return Buffer.concat([Buffer.from(name), number(body.length, 4), body, pad]);
  };
  const size = [number(WIDTH - 1, 3), number(HEIGHT - 1, 3)];
  const pictures = frames.map((bytes) =>
    chunk('ANMF', number(0, 6), ...size, number(FRAME_MS, 3), number(2, 1), picture(bytes)));
  const head = chunk('VP8X', number(2, 4), ...size);
  const loop = chunk('ANIM', number(0xffffffff, 4), number(0, 2));
  return chunk('RIFF', Buffer.from('WEBP'), head, loop, ...pictures);
}

// The chunk of a still picture that is the picture.
function picture(file) {
  for (let at = 12; at < file.length;) {
    const length = file.readUInt32LE(at + 4);
    const end = at + 8 + length + (length % 2);
    if (/^VP8[ L]$/.test(file.toString('latin1', at, at + 4))) return file.subarray(at, end);
    at = end;
  }
  throw new Error('the browser made no WebP');
}
