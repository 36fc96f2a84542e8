// A simulated browser for lives.mjs, with the real client and the real sharing between tabs. Locks,
// channels, time and the member are models. All events come from one queue, with seeded delays.

import assert from 'node:assert/strict';

import { SharedDirectory } from '../../../worker/package/browser/sharing/shared-directory.js';
import { Client } from '../../../worker/package/client/client.js';
import { Cluster } from '../../../worker/package/host/cluster.js';
import { application } from './application.js';
import { randomOf } from './lives.mjs';

const PATIENCE_MS = 40_000;
const microtasks = () => new Promise(setImmediate);

export class Simulation {
  now = 0;
  lastId = 0;
  channels = new Set();
  /** The page in front. */
  visible;
  /** The puts on disk, and the member that has the files open. */
  disk = { kvs: [], member: undefined };
  /** The requests for each lock, its holder first. As in Chromium, `clear` gives new pages new locks. */
  locks = new Map();
  failsStarts = false;
  #events = [];
  #violation;

  constructor(seed) {
    this.random = randomOf(~seed);
    this.deliversToFrozen = seed % 2 === 1;
    /** Whether a page gets `pagehide` before it ends, or is frozen in the back-forward cache. */
    this.hidesPages = seed % 3 === 0;
    /** Whether a page in the back-forward cache loses its locks, as in newer versions of WebKit. */
    this.unlocksCached = seed % 5 > 0;
  }

  /** Usually a few milliseconds. */
  delay() {
    return this.random(this.random(20) === 0 ? 40 : 3);
  }

  at(time, run) {
    this.#events.splice(this.#events.findLastIndex((event) => event.time <= time) + 1, 0, {
      time,
      run,
    });
  }

  async sleep(ms) {
    let isOver = false;
    this.at(this.now + ms, () => (isOver = true));
    while (!isOver) await this.#next();
  }

  async until(what, holds) {
    const end = this.now + PATIENCE_MS;
    while (!(await holds())) {
      assert.ok(this.now < end && this.#events.length > 0, `waited for ${what}`);
      await this.#next();
    }
  }

  /** Runs the events of the next moment, but only one of each page: its microtasks come first. */
  #next() {
    assert.ifError(this.#violation);
    this.now = this.#events[0].time;
    const pages = new Set();
    while (this.#events[0]?.time === this.now && !pages.has(this.#events[0].run.page)) {
      const { run } = this.#events.shift();
      pages.add(run.page);
      run();
    }
    return microtasks();
  }

  violate(rule) {
    this.#violation ??= new Error(rule);
  }

  async openTab(report) {
    const tab = {
      page: new Page(this, report),
      get isFrozen() {
        return Boolean(tab.page.held);
      },
      begin: (operation, isAtOnce) =>
        isAtOnce ? tab.page.begin(operation) : tab.page.after(0, () => tab.page.begin(operation)),
      show: () => this.#show(tab.page),
      freeze: async () => {
        if (this.visible === tab.page) await this.#show(undefined);
        if (this.hidesPages) tab.page.leave();
        tab.page.held = [];
      },
      leave: async (writeLast) => {
        if (this.visible === tab.page) await this.#show(undefined);
        await tab.page.enterCache(writeLast);
      },
      thaw: () => tab.page.thaw(),
      kill: () => tab.page.kill(),
      reload: () => {
        tab.page.kill();
        return this.#show((tab.page = new Page(this, report)));
      },
    };
    await tab.show();
    return tab;
  }

  #show(page) {
    const changed = new Set([this.visible, page]);
    this.visible = page;
    for (const one of changed) one?.visibilityListeners.forEach((listener) => listener());
    return microtasks();
  }

  failStarts(fails) {
    this.failsStarts = fails;
  }

  crash() {
    this.disk.member?.crash();
  }

  clear() {
    this.disk = { kvs: [], member: undefined };
    if (this.random(2)) this.locks = new Map();
  }

  owners() {
    return this.disk.member ? 1 : 0;
  }
}

class Page {
  /** The tasks that wait while the page is frozen. */
  held;
  visibilityListeners = new Set();
  isCached = false;
  #cacheListeners = new Set();
  #isDead = false;
  #isLeaving = false;
  /** The function that releases each lock or request, and the one that then rejects it. */
  #lockReleases = new Map();

  constructor(world, report) {
    this.world = world;
    this.locks = world.locks;
    this.begin = application((dir) => this.#open(dir), report);
  }

  after(ms, task, ignoresFreeze = false) {
    const timer = {};
    const run = () => {
      if (this.held && !ignoresFreeze) this.held.push(run);
      else if (!this.#isDead && !timer.isCleared) task();
    };
    run.page = this;
    this.world.at(this.world.now + ms, run);
    return timer;
  }

  pause(ms) {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Returns a function that delays tasks of this page, and keeps their order. */
  pipe(ignoresFreeze) {
    let last = 0;
    return (task) => {
      last = Math.max(last, this.world.now + this.world.delay());
      this.after(last - this.world.now, task, ignoresFreeze);
    };
  }

  leave() {
    this.#isLeaving = true;
    this.visibilityListeners.forEach((listener) => listener());
  }

  /** As in WebKit: the page's threads keep their files, and its channels drop all messages. */
  async enterCache(writeLast) {
    this.leave();
    await microtasks(await writeLast());
    await microtasks(this.#cacheListeners.forEach((listener) => listener(true)));
    this.isCached = true;
    this.held = [];
    if (this.world.disk.member?.page === this) this.world.violate('a cached page has the files');
    for (const [release, reject] of this.world.unlocksCached ? this.#lockReleases : []) {
      release();
      this.after(0, () => reject(new Error('the page was cached')));
    }
  }

  async thaw() {
    this.#isLeaving = false;
    const { held, isCached } = this;
    this.held = undefined;
    this.isCached = false;
    if (isCached) await microtasks(this.#cacheListeners.forEach((listener) => listener(false)));
    for (const run of held) await microtasks(run());
  }

  kill() {
    const { world } = this;
    if (world.hidesPages && !this.held) this.leave();
    this.#isDead = true;
    this.visibilityListeners.clear();
    for (const channel of world.channels) if (channel.page === this) channel.close();
    if (world.disk.member?.page === this) world.disk.member = undefined;
    for (const release of this.#lockReleases.keys()) release();
  }

  async #open(path) {
    const { world } = this;
    const { disk } = world;
    const now = () => world.now;
    const browser = {
      locks: { request: (...args) => this.#requestLock(...args) },
      channel: (name) => this.#channel(name),
      newId: () => `id${(world.lastId += 1)}`,
      now,
      warn() {},
      isVisible: () => world.visible === this,
      isLeaving: () => this.#isLeaving,
      isFrozen: () => Boolean(this.held),
      subscribe: (onTick, onVisibility, onCache) => {
        const tick = () =>
          this.visibilityListeners.has(onVisibility) && (this.after(1000, tick), onTick());
        this.after(1000, tick);
        this.visibilityListeners.add(onVisibility);
        this.#cacheListeners.add(onCache);
        return () => {
          this.visibilityListeners.delete(onVisibility);
          this.#cacheListeners.delete(onCache);
        };
      },
    };
    const checks = this.pipe();
    let member;
    const exists = (result = world.disk === disk) =>
      new Promise((resolve) => checks(() => resolve(result)));
    const way = await SharedDirectory.open(browser, {
      path,
      exists,
      start: (signal) => this.#start(signal, (started) => (member = started)),
      releaseFiles: () => member?.release(),
      close: () => member?.terminate(),
    });
    // The model of the member reads only JSON.
    Object.defineProperty(way, 'capabilities', { value: {} });
    const setTimeout = (then, ms) => this.after(Math.ceil(ms), then);
    const clearTimeout = (timer) => timer && (timer.isCleared = true);
    const random = () => world.random(1000) / 1000;
    return new Client(way, undefined, {
      now,
      setTimeout,
      setPause: setTimeout,
      clearTimeout,
      random,
      end() {},
    });
  }

  async #start(signal, onMember) {
    const { world } = this;
    if (world.disk.member?.page.locks === this.locks) world.violate('there are two owners');
    await this.pause(20 + world.random(50));
    signal.throwIfAborted();
    if (world.failsStarts) throw new Error('no start');
    // The lock file, which only a page with other locks can meet.
    for (let waited = 0; world.disk.member; waited += 250) {
      if (world.disk.member.page.locks === this.locks) world.violate('there are two owners');
      if (waited === 2000) throw new Error('another tab has the files open');
      await this.pause(250);
      signal.throwIfAborted();
    }
    const member = new Member(this, world.disk);
    onMember(member);
    await this.pause(30 + world.random(50));
    if (!member.runs) throw new Error('terminated');
    return new Cluster({ hold: () => () => {} }, [member]);
  }

  #channel(name) {
    const { channels } = this.world;
    const pipes = new Map();
    const channel = {
      name,
      page: this,
      close: () => channels.delete(channel),
      postMessage(data) {
        for (const other of channels) {
          if (other === channel || other.name !== name) continue;
          if (!pipes.has(other))
            pipes.set(other, other.page.pipe(other.page.world.deliversToFrozen));
          if (other.page.isCached) continue;
          pipes.get(other)(
            () => channels.has(other) && !other.page.isCached && other.onmessage({ data }),
          );
        }
      },
    };
    channels.add(channel);
    return channel;
  }

  /** As in browsers, a frozen page is granted a lock for which it has queued. */
  async #requestLock(name, { ifAvailable, signal, steal }, callback) {
    if (steal) this.world.violate('a lock is stolen');
    signal?.throwIfAborted();
    const queue = this.locks.get(name) ?? this.locks.set(name, []).get(name);
    if (ifAvailable && queue.length > 0)
      return this.pause(this.world.delay()).then(() => callback(null));
    let grant;
    const release = () => {
      if (!this.#lockReleases.delete(release)) return;
      const index = queue.indexOf(grant);
      queue.splice(index, 1);
      if (index === 0) queue[0]?.();
    };
    const lost = new Promise((_, reject) => this.#lockReleases.set(release, reject));
    try {
      await new Promise((resolve, reject) => {
        lost.catch(reject);
        grant = () => this.after(this.world.delay(), resolve);
        signal?.addEventListener('abort', () => reject(signal.reason));
        if (queue.push(grant) === 1) grant();
      });
      return await Promise.race([callback({ name }), lost]);
    } finally {
      release();
    }
  }
}

/** A member on a thread, as host/cluster.js sees it. It knows puts, reads of all keys, and watches. */
class Member {
  #disk;
  #inbox;
  #outbox;
  #unread = [];
  /** The next revision of each watch's session. */
  #watches = new Map();

  constructor(page, disk) {
    this.page = page;
    this.#disk = disk;
    [this.#inbox, this.#outbox] = [page.pipe(), page.pipe()];
    disk.member = this;
  }

  post(message) {
    // As in Chromium, a member on cleared storage takes puts, and blocks when it stops.
    const blocks = () => message.type === 'stop' && this.#disk !== this.page.world.disk;
    this.#unread.push(() => this.runs && !blocks() && this.#handle(message));
    this.#inbox(() => this.#unread.shift()?.());
  }

  /** Handles all messages that were posted, and closes the files. */
  release() {
    for (const handle of this.#unread.splice(0)) handle();
    this.terminate();
  }

  get runs() {
    return this.#disk.member === this;
  }

  terminate() {
    if (this.runs) this.#handle({ type: 'crash' });
  }

  end() {}

  crash() {
    if (this.onmessage) this.post({ type: 'crash' });
  }

  #handle({ type, session, id, path, request }) {
    const { kvs } = this.#disk;
    if (type === 'stop' || type === 'crash') {
      this.#disk.member = undefined;
      this.#outbox(() =>
        this.onmessage?.({ type: type === 'stop' ? 'stopped' : 'failed', reason: type }),
      );
    }
    if (type === 'end') this.#watches.delete(session);
    if (type !== 'ask') return;
    const { key, create_request: create } = JSON.parse(request);
    if (path === '/v3/kv/put') kvs.push({ key, mod_revision: kvs.length + 2 });
    if (create) this.#watches.set(session, Math.max(create.start_revision, 2));
    const sorted = () => kvs.toSorted((a, b) => (atob(a.key) < atob(b.key) ? -1 : 1));
    this.#answer(
      session,
      id,
      path === '/v3/kv/range' ? { kvs: sorted() } : { created: Boolean(create) },
    );
    if (new Set(kvs.map((kv) => kv.key)).size < kvs.length)
      this.page.world.violate('a put is applied twice');
    for (const [watch, next] of this.#watches) {
      const events = kvs.slice(next - 2).map((kv) => ({ kv }));
      if (events.length > 0) this.#answer(watch, 0, { events });
      this.#watches.set(watch, next + events.length);
    }
  }

  #answer(session, id, fields) {
    const text = JSON.stringify({ header: { revision: this.#disk.kvs.length + 1 }, ...fields });
    this.#outbox(() => this.onmessage({ type: 'answer', session, id, code: 0, text }));
  }
}
