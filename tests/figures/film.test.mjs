// The film at the head of README: what the first screen offers, a put, a crash of the leader and the way back;
// then a lesson on Kubernetes, Health and Space. It is docs/page.webp, an animated WebP of what the tests' browser has
// seen. `cargo xtask figures film` makes it anew, and also the picture of shared links.

import { writeFile } from 'node:fs/promises';

import { scene } from '../lib/scene.mjs';
import { sleep } from '../lib/until.mjs';
import { openTerminal } from '../page/lib/terminal.mjs';

const [WIDTH, HEIGHT] = [1280, 720];
const EVERY_MS = 350;
const QUALITY = 45;
const FILE = new URL('../../docs/page.webp', import.meta.url);
const PREVIEW = new URL('../../web/assets/preview.png', import.meta.url);
/** No frame is shown for longer, whatever was prepared before the next. */
const FRAME_MS_MAX = 2500;

/** Gives Space, and the plots of Health, something to show. */
async function fill({ etcdctl }) {
  const kinds = ['pods', 'secrets', 'leases', 'events'];
  for (const count of [120, 50, 30]) {
    const puts = Array.from({ length: count }, (_, n) => (
      `put /registry/${kinds[n % 7 % 4]}/team-${n % 5}/n${n} ${'v'.repeat(300 + (n * 371) % 4000)}\n`));
    await etcdctl.feed(`\n${puts.join('')}\n\n`, 'txn');
  }
  for (let second = 0, end = performance.now() + 90_000; performance.now() < end; second += 1) {
    for (let n = 0; n <= second % 23 / 4; n += 1) await etcdctl.run('put', '/registry/leases/node/a', 'renewed');
    await sleep(900);
  }
}

scene('the picture of shared links', async (stage) => {
  const tab = await (await stage.browser(await stage.hub())).open('/');
  const { page } = tab;
  await page.setViewportSize({ width: 1200, height: 630 });
  await tab.leader();
  await page.getByRole('button', { name: 'Put it' }).click();
  await page.getByRole('button', { name: 'Crash the leader' }).click();
  await tab.says('.next-step', /leads without/);
  await page.evaluate(() => {
    for (const part of document.querySelectorAll('.top > :not(h1), .dock, .controls, .next-step button')) part.hidden = true;
  });
  await sleep(1500);
  await writeFile(PREVIEW, await page.screenshot());
});

scene('the film of the page', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  const { page } = tab;
  await page.setViewportSize({ width: WIDTH, height: HEIGHT });
  await page.mouse.move(0, 0);
  const cdp = await browser.context.newCDPSession(page);
  const frames = [];
  const film = async (ms) => {
    const end = performance.now() + ms;
    while (performance.now() < end) {
      const { data } = await cdp.send('Page.captureScreenshot', { format: 'webp', quality: QUALITY });
      frames.push({ at: performance.now(), bytes: Buffer.from(data, 'base64') });
      await sleep(EVERY_MS);
    }
  };
  const press = (name) => page.locator('.live').getByRole('button', { name }).click();
  await film(2000);
  await press('Put it');
  await film(2500);
  await press('Crash the leader');
  await film(3000);
  await press('Get it');
  await film(1500);
  await press(/^Bring member/);
  await film(1500);

  await page.goto(`${hub.url}/?lesson=kubernetes`);
  await tab.says('[data-part=manager]', /leads/);
  await page.locator('.guess').getByRole('button', { name: '1', exact: true }).click();
  const run = await openTerminal(tab);
  await sleep(4000);
  await Promise.all([run('kubectl create deployment hello --image=nginx --replicas=3'), film(1000)]);
  const pods = page.locator('[data-pod][data-state=running]');
  while ((await pods.count()) < 3) await film(1);
  await film(1000);

  await page.goto(`${hub.url}/#/health`);
  await tab.leader();
  await fill(hub);
  for (const section of ['Health', 'Space']) {
    await tab.section(section);
    await sleep(700);
    // These stand still, so two frames are enough.
    await film(1);
    await sleep(2500);
    await film(1);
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
  const pictures = frames.map(({ at, bytes }, place) => {
    const shown = Math.round(Math.min((frames[place + 1]?.at ?? at + 2000) - at, FRAME_MS_MAX));
    return chunk('ANMF', number(0, 6), ...size, number(shown, 3), number(2, 1), picture(bytes));
  });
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
