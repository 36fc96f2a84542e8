// The film at the head of README: what the first screen offers, a put, a crash of the leader and the way back;
// then Health and Space.
// It is docs/page.webp, an animated WebP of what the tests' browser has seen. `cargo xtask figures` makes it anew.

import { writeFile } from 'node:fs/promises';

import { scene } from '../lib/scene.mjs';
import { sleep } from '../lib/until.mjs';

const [WIDTH, HEIGHT] = [1280, 720];
const EVERY_MS = 350;
const QUALITY = 45;
const FILE = new URL('../../docs/page.webp', import.meta.url);

/** Gives Space, and the plots of Health, something to show. */
async function fill({ etcdctl }) {
  const kinds = ['pods', 'secrets', 'leases', 'events'];
  for (const count of [120, 50, 30]) {
    const puts = Array.from({ length: count }, (_, n) => (
      `put /registry/${kinds[n % 7 % 4]}/team-${n % 5}/n${n} ${'v'.repeat(300 + (n * 371) % 4000)}\n`));
    await etcdctl.feed(`\n${puts.join('')}\n\n`, 'txn');
  }
  for (let second = 0; second < 90; second += 1) {
    for (let n = 0; n <= second % 23 / 4; n += 1) await etcdctl.run('put', '/registry/leases/node/a', 'renewed');
    await sleep(900);
  }
}

scene('the film of the page', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  await tab.section('Health');
  await fill(hub);
  await tab.section('Cluster');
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
  const press = (name) => page.locator('.first-steps').getByRole('button', { name }).click();
  await film(2000);
  await press('Put it');
  await film(2500);
  await press('Crash the leader');
  await film(4000);
  await press(/^Bring member/);
  await film(1500);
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
});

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
    const shown = Math.round((frames[place + 1]?.at ?? at + 2000) - at);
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
