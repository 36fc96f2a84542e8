// The package's transport to a guest, from its socket to its client's view. Only the wasm module and the
// files are models.

import assert from 'node:assert/strict';

import { watchContact } from '../../../worker/package/client/copy.js';
import { Code, EtcdError } from '../../../worker/package/client/error.js';
import { routine } from '../../../worker/package/client/retries.js';
import { REAL_TIME } from '../../../worker/package/client/time.js';
import { Cluster } from '../../../worker/package/host/cluster.js';
import { Contact } from '../../../worker/package/host/contact.js';
import { Guest } from '../../../worker/package/host/guest.js';
import { Host } from '../../../worker/package/host/host.js';
import { passOn } from '../../../worker/package/host/member.js';
import { GONE, HELLO, REQUEST } from './world.mjs';

const TIMEOUT_MS = 7000;
const LOAD_MS = 200;

/** A member without a vote, which sends each request once. */
class ModelMember {
  #page;
  #calls;
  #requests = new Map();
  #last = 0;
  #isLinked = false;
  #offline;

  constructor(page, calls, isInvited) {
    this.#page = page;
    this.#calls = calls;
    if (isInvited) page.member = page.world.firstMember;
    this.#report();
  }

  wakeAt = () => Infinity;
  turn() {}
  resumed() {}
  setDate() {}
  setOffline = (_now, reason) => (this.#offline = reason);
  linkUp = () => this.#calls.send(0, Uint8Array.of(HELLO, this.#page.member));

  linkDown() {
    this.#isLinked = false;
    this.#report();
  }

  frame(_now, _link, [kind, number]) {
    if (kind === REQUEST) this.#answer(number, 0, '{}');
    if (kind === GONE) this.linkDown();
    if (kind !== HELLO) return;
    this.#isLinked = true;
    this.#report();
  }

  ask(now, session, id, path, request) {
    if (this.#offline) return this.#calls.answer(session, id, Code.Unavailable, this.#offline);
    this.#page.sent.push(request);
    return this.askAsHost(now, session, id);
  }

  askAsHost(_now, session, id) {
    const number = (this.#last = (this.#last + 1) % 256);
    const timeout = () => this.#answer(number, Code.Unavailable, 'etcdserver: request timed out');
    this.#requests.set(number, { session, id, timer: setTimeout(timeout, TIMEOUT_MS) });
    if (this.#isLinked) this.#calls.send(0, Uint8Array.of(REQUEST, number));
  }

  cancel() {}

  #answer(number, code, text) {
    const request = this.#requests.get(number);
    if (!this.#requests.delete(number)) return;
    clearTimeout(request.timer);
    this.#calls.answer(request.session, request.id, code, text);
  }

  #report() {
    const peers = [{ name: 'a', link: this.#isLinked ? 'Up' : 'Down' }];
    const log = { raft: 1n, applied: 1n, commit: 1n };
    this.#calls.report({
      name: 'me',
      role: 'Follower',
      leader: 'a',
      peers,
      observers: ['me'],
      ...log,
    });
  }
}

export class Page {
  /** The number under which the cluster knows the member. */
  member = 0;
  /** The requests that a member has taken. */
  sent = [];
  /** Each state that the application has been shown. */
  states = [];
  /** The user of the next invitation. */
  user = '';
  /** Whether the member's folder was there whenever `join` was called. */
  hadCopy = [];
  #author;
  #files = new Set();
  #guest;
  #halt;
  #heard;
  #writes = 0;

  constructor(world) {
    this.world = world;
  }

  get state() {
    return this.states.at(-1);
  }

  async open() {
    await this.#join();
    const way = {
      stream: (path, request, heard) => {
        this.#heard = {
          ...heard,
          open: () => this.#guest?.stream(path, request, { hear: heard.hear, lost() {} }),
        };
        this.#heard.open();
        return { end() {} };
      },
    };
    watchContact(way, REAL_TIME, undefined, ({ state }, { user }) => {
      this.#author = user ?? this.#author;
      if (state !== this.state) this.states.push(state);
    });
  }

  /** Moves the member, as browser/sharing does. */
  async switchTab() {
    await this.#guest.close();
    this.#guest = undefined;
    this.#heard.lost(routine(new EtcdError(Code.Unavailable, 'moved')));
    await this.#join();
    this.#heard.open();
  }

  /** Begins a switch of tabs, as a term does that drains. */
  releaseCalls() {
    this.#guest.releaseCalls();
  }

  haltAsRemoved() {
    this.#halt('the member has been permanently removed from the cluster', 'MemberRemoved');
  }

  close() {
    return this.#guest.close();
  }

  /** Resolves with `ok`, `not sent` or `unknown`, and checks that against what the member has taken. */
  async write(author = this.#author) {
    const request = `write ${++this.#writes}`;
    const error = await this.#guest
      .call('/v3/kv/put', request, undefined, undefined, { author })
      .then(
        () => undefined,
        (error) => error,
      );
    const isUnsent = ['Offline', 'UserChanged', 'Closed'].includes(error?.kind);
    assert.equal(this.sent.filter((it) => it === request).length, isUnsent ? 0 : 1, error);
    return !error ? 'ok' : isUnsent ? 'not sent' : 'unknown';
  }

  async #join() {
    const platform = {
      names: async () => [...this.#files],
      mark: async (_, name) => this.#files.add(name),
      remove: async (_, name) => this.#files.delete(name),
      hold: () => () => {},
    };
    const join = () => {
      this.hadCopy.push([...this.#files].some((name) => /^(\w+~)?me$/.test(name)));
      return `http://h/#join=${'0'.repeat(32)}&user=${this.user}`;
    };
    const options = { dir: 'd', offline: true, join };
    const start = async (name, given, ready) => {
      await new Promise((resume) => setTimeout(resume, LOAD_MS));
      this.#files.add(name);
      const cluster = new Cluster(platform, [this.#thread(given)]);
      await ready(cluster).catch((error) => cluster.close().then(() => Promise.reject(error)));
      return cluster;
    };
    this.#guest = await new Guest(platform, options, 'me', start).join({});
  }

  /** What host/member.js does. */
  #thread(options) {
    const page = this;
    const tell = (message) => queueMicrotask(() => thread.onmessage(message));
    function Member(_options, _disk, calls) {
      return new ModelMember(page, calls, options.invitation);
    }
    const host = new Host({ Member, lastPanic() {} }, options, (message) => {
      assert.ifError(message.reason);
      if (!contact.takes(message)) tell(message);
    });
    const contact = new Contact(host, options, tell);
    setTimeout(() => host.run());
    this.#halt = (reason, kind) => {
      contact.stop();
      host.shut();
      tell({ type: 'failed', reason, kind });
    };
    const thread = {
      end() {},
      post(message) {
        contact.noteRequest(message);
        if (message.type === 'wake') return contact.wake();
        if (message.type !== 'stop') return passOn(host, message);
        contact.stop();
        host.shut();
        return tell({ type: 'stopped' });
      },
    };
    return thread;
  }
}
