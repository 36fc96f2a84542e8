// A first visit at 10 Mbit/s and a round trip of 50 ms, with a main thread that is slowed four times.
// A proxy makes the line, because the limits of DevTools do not hold for Workers. With the site of a
// release in KVORUM_RELEASED_SITE, visits of both sites take turns. It asserts nothing about times.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer } from 'node:net';
import { extname, join } from 'node:path';

import { need } from '../lib/env.mjs';
import { TYPES } from '../lib/files.mjs';
import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';

const BYTES_PER_MS = 1250;
const ROUND_TRIP_MS = 50;
const PACKET_BYTES = 8192;
const VISITS = Number(process.env.BENCH_VISITS ?? 5);
const TIMES = ['headline', 'form', 'put'];

/** A proxy whose connections share one slow line to the browser. */
async function slowLine(port) {
  let freeAt = 0;
  async function relay(host, browser) {
    let delivered = Promise.resolve();
    for await (const chunk of host) {
      for (let start = 0; start < chunk.length; start += PACKET_BYTES) {
        const packet = chunk.subarray(start, start + PACKET_BYTES);
        freeAt = Math.max(freeAt, performance.now()) + packet.length / BYTES_PER_MS;
        const arrival = sleep(freeAt + ROUND_TRIP_MS - performance.now());
        delivered = Promise.all([delivered, arrival]).then(() => browser.write(packet));
        // A timer is often late, so the next packet is queued before the line is free.
        if (freeAt > performance.now() + 10) await sleep(freeAt - performance.now() - 10);
      }
    }
    await delivered;
  }
  const server = createServer({ noDelay: true }, (browser) => {
    const host = connect({ port, host: '127.0.0.1', noDelay: true });
    browser.on('error', () => host.destroy()).pipe(host);
    const end = () => browser.end();
    relay(host, browser).then(end, end);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { url: `http://127.0.0.1:${server.address().port}`, end: () => void server.close() };
}

/** The hosts of a site. Each starts on a port, for browsers that come by `url`. */
const HOSTS = {
  hub: (stage, site, port, url) =>
    stage.hub({ site, port, flags: ['--advertise-client-urls', url] }),
  async 'static host'(stage, site, port) {
    const server = createHttpServer(async ({ url }, response) => {
      const path = join(site, new URL(url, 'http://host').pathname.replace(/\/$/, '/index.html'));
      const isPacked = existsSync(`${path}.br`);
      response.setHeader('Content-Type', TYPES[extname(path)] ?? 'text/plain');
      response.setHeader('Cache-Control', 'max-age=600');
      if (isPacked) response.setHeader('Content-Encoding', 'br');
      response.end(await readFile(isPacked ? `${path}.br` : path));
    });
    await once(server.listen(port, '127.0.0.1'), 'listening');
    stage.ends({ end: () => void server.close() });
  },
};

/** Runs in the page: puts as soon as it can, and notes what it says without a sign of progress. */
function putAtOnce() {
  const seen = (self.seen = { silences: [] });
  const timer = setInterval(() => {
    const find = (selector) => document.querySelector(selector);
    const answer = find('.at-hand p')?.textContent;
    if (answer === '') {
      seen.form ??= performance.now();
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

/** Visits a new host with a new browser. Returns what the page has seen. */
async function visit(stage, startHost, site) {
  const [port] = await freePorts(1);
  const line = stage.ends(await slowLine(port));
  const host = await startHost(stage, site, port, line.url);
  const browser = await stage.browser(line);
  const { page } = await browser.open('about:blank');
  const devTools = await page.context().newCDPSession(page);
  await devTools.send('Emulation.setCPUThrottlingRate', { rate: 4 });
  await page.addInitScript(putAtOnce);
  await page.goto(line.url);
  await until('the put', () => page.evaluate(() => self.seen.put), 120_000);
  const seen = await page.evaluate(() => self.seen);
  await browser.kill();
  await host?.kill();
  return seen;
}

const median = (values) => values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)];

scene(
  'a first visit',
  async (stage) => {
    const sites = {
      release: process.env.KVORUM_RELEASED_SITE,
      'this build': need('KVORUM_BUNDLED_SITE'),
    };
    const rows = Object.keys(HOSTS).flatMap((host) =>
      Object.keys(sites)
        .filter((build) => sites[build])
        .map((build) => ({ host, build, visits: [] })),
    );
    for (let turn = 0; turn < VISITS; turn += 1) {
      for (const { host, build, visits } of rows) {
        visits.push(await visit(stage, HOSTS[host], sites[build]));
      }
    }
    console.log('| a first visit | headline ms | form ms | first put ms | failed puts |');
    console.log('| --- | ---: | ---: | ---: | ---: |');
    for (const { host, build, visits } of rows) {
      const stored = visits.filter(({ answer }) => answer.startsWith('Stored'));
      const times = TIMES.map((time) => Math.round(median(stored.map((seen) => seen[time]))));
      console.log(`| ${host}, ${build} | ${times.join(' | ')} | ${VISITS - stored.length} |`);
    }
    for (const seen of rows.flatMap((row) => (row.build === 'release' ? [] : row.visits))) {
      assert.match(seen.answer, /^Stored/);
      assert.deepEqual(seen.silences, []);
    }
  },
  { timeout: 1_200_000 },
);
