// One test: what it starts is ended with it, and when it fails it says what was on the screens.

import assert from 'node:assert/strict';
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { Browser } from './browser.mjs';
import { need } from './env.mjs';
import { Etcdctl } from './etcdctl.mjs';
import { Firefox, siteForFirefox } from './firefox.mjs';
import { Hub } from './hub.mjs';
import { NodeMember } from './node.mjs';
import { servers } from './server.mjs';
import { test } from './slow.mjs';
import { blameCrashes, forgetCrashes, timedOut } from './timeouts.mjs';

const TEST_ENDS_AFTER_MS = 300_000;

/** Scenes that take a minute, and those that go on for longer: `cargo xtask test --long browser`. */
export const LONG = process.env.KVORUM_LONG === '1';

/** Whether the scenes play in Firefox instead of Chromium: `cargo xtask test --long firefox`. */
export const IN_FIREFOX = process.env.KVORUM_BROWSER === 'firefox';

/** What a browser says of a socket or a page whose hub is gone. */
export const HUB_GONE = [/WebSocket connection to .* failed/, /ERR_CONNECTION_REFUSED/,
  /ERR_(CONNECTION_RESET|EMPTY_RESPONSE|CONTENT_LENGTH_MISMATCH|INCOMPLETE_CHUNKED_ENCODING)/,
  /can’t establish a connection to the server at ws/, /connection to ws.* was interrupted/];

class Scene {
  constructor(dir) {
    this.dir = dir;
    this.hubs = [];
    this.members = [];
    this.browsers = [];
    this.others = [];
    // Chromium's notice when a script reloads a tab whose members others need.
    this.expected = [/^Blocked attempt to show a 'beforeunload'/];
  }

  /** Starts a hub: `{ host, site }`. */
  async hub(options = {}) {
    const site = IN_FIREFOX ? await siteForFirefox(this.dir, options.site) : options.site;
    const hub = new Hub(join(this.dir, String(this.hubs.length)), { ...options, site });
    this.hubs.push(hub);
    await hub.start();
    hub.etcdctl = new Etcdctl(`127.0.0.1:${hub.port}`);
    return hub;
  }

  /** Servers of these names, in one cluster; those of `start` run. `options`: see `servers`. */
  async servers(names, { start = names, ...options } = {}) {
    const members = await servers(this.dir, names, options);
    this.members.push(...members);
    const started = members.filter(({ name }) => start.includes(name));
    await Promise.all(started.map((server) => server.start()));
    return members;
  }

  /** Members of these names in Node, at one relay or at several, all running: see `NodeMember`. */
  nodes(relays, names, options) {
    const member = (name) => new NodeMember(this.dir, name, [relays].flat(), options);
    const members = names.map((name) => member(name).start());
    this.members.push(...members);
    return members;
  }

  /** A copy of the page with some of its files edited: `{ FILE: (text) => text }`. */
  async site(edits) {
    const dir = join(this.dir, 'site');
    await cp(need('KVORUM_SITE'), dir, { recursive: true });
    for (const [name, edit] of Object.entries(edits)) {
      const text = await readFile(join(dir, name), 'utf8');
      const edited = edit(text);
      assert.notEqual(edited, text, `the edit of ${name} changes it`);
      await writeFile(join(dir, name), edited);
      // What was packed beforehand would be served instead.
      await rm(join(dir, `${name}.br`), { force: true });
    }
    return dir;
  }

  /** Starts a browser with a new, empty profile, and with more `switches`. */
  async browser(hub, switches) {
    const profile = join(this.dir, `profile-${this.browsers.length}`);
    const browser = new (IN_FIREFOX ? Firefox : Browser)(profile, hub.url, switches);
    this.browsers.push(browser);
    return browser.start();
  }

  /** Has something ended with the test. */
  ends(other) {
    this.others.push(other);
    return other;
  }

  /** Errors on a page's console that belong to what the test does. */
  expects(...patterns) {
    this.expected.push(...patterns);
  }

  tabs() {
    return this.browsers.flatMap((browser) => browser.tabs);
  }

  noErrors() {
    const errors = this.tabs().flatMap((tab) => tab.errors);
    const unexpected = errors.filter((text) => !this.expected.some((known) => known.test(text)));
    assert.deepEqual(unexpected, [], 'errors on the console of a page');
  }

  async report() {
    for (const tab of this.tabs()) {
      if (tab.page.isClosed()) continue;
      console.log(`--- ${tab.page.url()}`, tab.errors);
      console.log(await tab.page.innerText('body', { timeout: 2000 }).catch(String));
    }
    for (const hub of this.hubs) console.log('--- the hub', hub.log);
    for (const { name, log } of this.members) console.log(`--- member ${name}`, log);
  }

  async end() {
    for (const other of this.others) await other.end();
    for (const browser of this.browsers) await browser.kill();
    for (const process of [...this.hubs, ...this.members]) await process.kill();
    // A process of Chromium may still be at its last write.
    await rm(this.dir, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
}

/**
 * A test that plays on a scene of its own. `long`: only the long form plays it. `chromium`: the reason
 * why Firefox cannot play it.
 */
export function scene(name, play, { timeout = TEST_ENDS_AFTER_MS, long = false, chromium } = {}) {
  const skip = (IN_FIREFOX && chromium) || (long && !LONG && 'in the long form');
  test(name, { skip }, () => playOnce(play, timeout));
}

async function playOnce(play, timeout) {
  forgetCrashes();
  const stage = new Scene(await mkdtemp(join(tmpdir(), 'kvorum-test-')));
  let timer;
  const end = new Promise((_, fail) => {
    timer = setTimeout(() => fail(timedOut(`waited ${timeout} ms for the scene to end`)), timeout);
  });
  try {
    // What a scene started would keep this process alive, were it not ended with the scene.
    await Promise.race([play(stage), end]);
    stage.noErrors();
  } catch (error) {
    await stage.report().catch(() => {});
    // Playwright's timeouts, and those of signals, know nothing of crashes.
    throw blameCrashes(error);
  } finally {
    clearTimeout(timer);
    await stage.end();
  }
}
