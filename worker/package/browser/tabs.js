// The way to a directory that tabs share: the first one runs the members and asks them for all
// others, and when it is closed the next one runs them.
//
//   this tab ──► Cluster                     if it has the lock of the directory
//   this tab ──► BroadcastChannel ──► the tab that has it ──► Cluster
//
// A request goes on its way only when that tab has said that it is there: what was asked while
// nobody was can be asked again, whatever it is.
//
// A tab holds a lock of its own, too: so others notice that it is gone.

import { Code, EtcdError } from '../client/error.js';

// Longer than a member takes for any answer: the other tab is frozen.
const ANSWER_MS = 10_000;

const MOVED = 'the members run in another tab now';
const TIMED_OUT = 'etcdserver: request timed out';

const gone = (words, unsent) => new EtcdError(Code.Unavailable, words, { unsent });

export class Tabs {
  #name;
  #start;
  #id = crypto.randomUUID();
  #channel;
  #cluster = null; // while this tab runs it
  #asked = new Map(); // what another tab was asked, by number: { hear, lost, moved }
  #served = new Map(); // streams and calls for other tabs, by tab and number
  #last = 0;
  #close;
  #closed = new Promise((resolve) => {
    this.#close = resolve;
  });

  constructor(dir, start) {
    this.#name = `kvorum:${dir}`;
    this.#start = start;
    this.#channel = new BroadcastChannel(this.#name);
    this.#channel.onmessage = ({ data }) => this.#hear(data);
  }

  /** `start` makes the cluster, if that is for this tab to do. */
  static async open(dir, start) {
    const tabs = new Tabs(dir, start);
    try {
      await tabs.#join();
    } catch (error) {
      tabs.close();
      throw error;
    }
    return tabs;
  }

  // Another tab may run an earlier release.
  get takesProtobuf() {
    return this.#cluster !== null;
  }

  call(path, request, signal, token) {
    if (this.#cluster) return this.#cluster.call(path, request, signal, token);
    return new Promise((resolve, reject) => {
      let sent = false;
      const over = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
        this.#asked.delete(id);
      };
      const lost = (error) => {
        over();
        // A call that is given up must not wait on for a lock.
        if (sent && (signal?.aborted || error.message === TIMED_OUT)) this.#say({ id, end: true });
        reject(error);
      };
      const hear = (answer) => {
        if (sent) {
          over();
          resolve(answer);
        } else {
          sent = true;
          this.#say({ id, path, request, token });
        }
      };
      const abort = () => lost(signal.reason);
      const late = () => lost(gone(TIMED_OUT, !sent));
      const timer = setTimeout(late, ANSWER_MS);
      signal?.addEventListener('abort', abort);
      const moved = () => lost(gone(MOVED, !sent));
      const id = this.#ask({ knock: true }, { hear, lost, moved });
    });
  }

  stream(path, request, heard, token) {
    if (this.#cluster) return this.#cluster.stream(path, request, heard, token);
    const moved = () => heard.lost(gone(MOVED));
    const id = this.#ask({ path, request, token, stream: true }, { ...heard, moved });
    return {
      end: () => this.#asked.delete(id) && this.#say({ id, end: true }),
    };
  }

  // A page lives for as long as it is open.
  hold() {}

  async close() {
    this.#close();
    for (const { lost } of this.#asked.values()) lost(gone('this client is closed'));
    await this.#cluster?.close();
    this.#channel.close();
  }

  async #join() {
    navigator.locks.request(this.#id, () => this.#closed);
    const runs = await this.#lock({ ifAvailable: true });
    if (runs) return;
    // It is our turn when all who were here before are gone.
    const turn = this.#lock({});
    turn.catch((error) => console.error('kvorum: the members could not start:', error));
    await Promise.race([turn, this.#answered()]);
  }

  // Runs the cluster once this tab has the lock. False if it is another one's.
  #lock(options) {
    return new Promise((resolve, reject) => {
      navigator.locks.request(this.#name, options, async (lock) => {
        if (!lock) {
          resolve(false);
          return;
        }
        this.#cluster = await this.#start();
        this.#moved();
        this.#say({ runs: true });
        resolve(true);
        await this.#closed;
      }).catch(reject);
    });
  }

  // Waits for the other tab, which may still be starting, or end just now.
  async #answered() {
    for (;;) {
      try {
        await this.call('/v3/auth/status', {});
        return;
      } catch (error) {
        if (error.code !== Code.Unavailable) throw error;
      }
    }
  }

  #ask(message, heard) {
    this.#last += 1;
    this.#asked.set(this.#last, heard);
    this.#say({ id: this.#last, ...message });
    return this.#last;
  }

  #say(message) {
    this.#channel.postMessage({ from: this.#id, ...message });
  }

  // Another tab runs the members, or this one.
  #moved() {
    const asked = [...this.#asked.values()];
    this.#asked.clear();
    for (const { moved } of asked) moved();
  }

  #hear({ from, to, id, runs, code, answer, ...asked }) {
    if (runs) {
      this.#moved();
    } else if (to === undefined) {
      if (this.#cluster) this.#serve(from, id, asked);
    } else if (to === this.#id) {
      const heard = this.#asked.get(id);
      if (code) {
        this.#asked.delete(id);
        heard?.lost(new EtcdError(code, answer));
      } else {
        heard?.hear(answer);
      }
    }
  }

  // Does what another tab asks for.
  #serve(from, id, { knock, path, request, token, stream, end }) {
    const hear = (answer) => this.#say({ to: from, id, answer });
    const lost = ({ code, message }) => this.#say({ to: from, id, code, answer: message });
    if (knock) {
      hear();
    } else if (end) {
      this.#served.get(from)?.get(id)?.end();
      this.#served.get(from)?.delete(id);
    } else if (stream) {
      this.#streamsOf(from).set(id, this.#cluster.stream(path, request, { hear, lost }, token));
    } else {
      const [calls, over] = [this.#streamsOf(from), new AbortController()];
      calls.set(id, { end: () => over.abort() });
      this.#cluster.call(path, request, over.signal, token).then(hear, lost).finally(() => calls.delete(id));
    }
  }

  #streamsOf(tab) {
    if (!this.#served.has(tab)) {
      this.#served.set(tab, new Map());
      navigator.locks.request(tab, () => {
        for (const stream of this.#served.get(tab).values()) stream.end();
        this.#served.delete(tab);
      });
    }
    return this.#served.get(tab);
  }
}
