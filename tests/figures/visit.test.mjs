// A first visit at 10 Mbit/s, with a main thread that is slowed four times. A proxy limits the rate,
// because the limit of DevTools does not hold for Workers. It asserts nothing about times.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';

const BYTES_PER_MS = 1250;
const PACKET_BYTES = 8192;

/** A proxy whose connections share one slow line to the browser. */
async function slowLine(port) {
  let freeAt = 0;
  async function* pace(chunks) {
    for await (const chunk of chunks) {
      for (let start = 0; start < chunk.length; start += PACKET_BYTES) {
        const packet = chunk.subarray(start, start + PACKET_BYTES);
        freeAt = Math.max(freeAt, performance.now()) + packet.length / BYTES_PER_MS;
        await sleep(freeAt - performance.now());
        yield packet;
      }
    }
  }
  const server = createServer({ noDelay: true }, (browser) => {
    const hub = connect({ port, host: '127.0.0.1', noDelay: true });
    pipeline(browser, hub, pace, browser, () => {});
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { url: `http://127.0.0.1:${server.address().port}`, end: () => void server.close() };
}

/** Runs in the page: puts as soon as it can, and notes what it says without a sign of progress. */
function visit() {
  const seen = (self.seen = { silences: [] });
  const timer = setInterval(() => {
    const find = (selector) => document.querySelector(selector);
    const answer = find('.at-hand p')?.textContent;
    if (answer === '') {
      seen.form = performance.now();
      find('.at-hand button').click();
    } else if (answer && !answer.startsWith('Waiting')) {
      seen.answer = answer;
      seen.headline = performance.getEntriesByName('first-contentful-paint')[0].startTime;
      seen.put = performance.now();
      clearInterval(timer);
    }
    if (find('h2') && !find('progress:not([hidden]), .node[data-role=leader]')) {
      seen.silences.push(find('.next-step')?.textContent);
    }
  }, 20);
}

scene('a first visit', async (stage) => {
  const [port] = await freePorts(1);
  const line = stage.ends(await slowLine(port));
  await stage.hub({ port, flags: ['--advertise-client-urls', line.url] });
  const { page } = await (await stage.browser(line)).open('about:blank');
  const devTools = await page.context().newCDPSession(page);
  await devTools.send('Emulation.setCPUThrottlingRate', { rate: 4 });
  await page.addInitScript(visit);
  await page.goto(line.url);
  await until('the put', () => page.evaluate(() => self.seen.put), 120_000);
  const { answer, headline, form, put, silences } = await page.evaluate(() => self.seen);
  assert.match(answer, /^Stored/);
  console.log('| a first visit | headline ms | form ms | first put ms |');
  console.log('| --- | ---: | ---: | ---: |');
  console.log(`| 10 Mbit/s, CPU / 4 | ${[headline, form, put].map(Math.round).join(' | ')} |`);
  assert.deepEqual(silences, []);
});
