// Shares the member's watches among the sockets of multiplexer.js. Many clients usually watch the same
// keys, so they share one watch, called a *feed*, and each event is encoded only once.
//
// A new watcher gets a feed of its own, so that the member checks its rights and sends its history.
// Two feeds with the same request merge once neither has sent an event that the other has yet to
// send.

import { Code, EtcdError } from '../../client/error.js';
import { WATCH } from './calls.js';

/** @import { Services } from '../object/services.js' */
/** @import { Answer } from './calls.js' */
/** @import { Running } from './running.js' */

/**
 * @typedef {object} Watcher
 * @property {string} create its request, without ID and revision
 * @property {number} next the first revision that it lacks, while it has no feed; 0 for "from now
 *   on"
 * @property {Feed} [feed]
 * @property {(text: string) => void} onAnswer
 * @property {(last: Answer) => void} end
 * @typedef {object} Feed
 * @property {string} name
 * @property {Set<Watcher>} watchers
 * @property {Watcher} [creator] the new watcher that has asked for exactly this watch
 * @property {number} from the feed has sent no event of this or a later revision
 * @property {number} next the feed has sent all events before this revision
 * @property {number} [askedAt] the time of its last progress request
 * @property {ReturnType<Services['open']>} stream
 */

/** The most feeds in a store. They are limited because each needs a session in the member. */
const FEEDS_MAX = 10_000;
/** The least time between two progress requests for a feed. */
const PROGRESS_MS = 500;
const ENDED = { code: Code.Unavailable, text: 'kvorum: a shared watch has ended; watch again' };

export class Feeds {
  /**
   * The cluster ID in the member's answers. It is kept here because events are sent without their
   * header.
   *
   * @type {string | undefined}
   */
  clusterId;
  #running;
  /**
   * By name, the feed that others may join.
   *
   * @type {Map<string, Feed>}
   */
  #shared = new Map();
  #count = 0;

  /** @param {Running} running */
  constructor(running) {
    this.#running = running;
  }

  /**
   * @param {Watcher} watcher
   * @param {string | undefined} user
   * @param {boolean} isNew whether it waits for `created`
   */
  add(watcher, user, isNew) {
    const [name, { next }] = [`${watcher.create} ${user}`, watcher];
    const shared = this.#shared.get(name);
    if (!isNew && shared && shared.from <= next && next <= shared.next)
      return join(watcher, shared);
    if (isNew && this.#count >= FEEDS_MAX)
      throw new EtcdError(
        Code.ResourceExhausted,
        `kvorum: the sockets of a store have at most ${FEEDS_MAX} different watches`,
      );
    const onAnswer = (/** @type {Answer} */ answer) => this.#onAnswer(feed, answer);
    const stream = this.#running.services.open(WATCH, onAnswer, user);
    /** @type {Feed} */
    const feed = { name, watchers: new Set(), from: next, next, stream };
    if (isNew) feed.creator = watcher;
    else this.#shared.set(name, feed);
    this.#count += 1;
    join(watcher, feed);
    return stream.say(
      JSON.stringify({ create_request: { ...JSON.parse(watcher.create), start_revision: next } }),
    );
  }

  /** @param {Watcher} watcher */
  remove(watcher) {
    const { feed } = watcher;
    if (!feed) return;
    watcher.next = nextOf(watcher);
    watcher.feed = undefined;
    feed.watchers.delete(watcher);
    if (feed.watchers.size > 0) return;
    if (this.#shared.get(feed.name) === feed) this.#shared.delete(feed.name);
    this.#count -= 1;
    feed.stream.end();
  }

  /**
   * @param {Watcher} watcher
   * @param {number} revision the store's current revision
   */
  requestProgress({ feed }, revision) {
    if (!feed || feed.next > revision || Date.now() - (feed.askedAt ?? 0) < PROGRESS_MS) return;
    feed.askedAt = Date.now();
    feed.stream.say('{"progress_request":{}}');
  }

  /** @param {Feed} feed @param {Answer} answer */
  #onAnswer(feed, answer) {
    const { header, created, canceled, events } = JSON.parse(
      answer.code === 0 ? answer.text : '{"canceled":true}',
    );
    if (canceled) {
      // Only the creator gets the member's error. The other watchers may be ahead of the feed, so
      // that the error need not apply to them, and each watches again by itself.
      for (const watcher of feed.watchers) watcher.end(watcher === feed.creator ? answer : ENDED);
      return;
    }
    if (created) {
      this.clusterId = header.cluster_id;
      feed.from = feed.next ||= Number(header.revision) + 1;
      feed.creator?.onAnswer(answer.text);
    } else if (events) {
      const [text, next] = [JSON.stringify({ events }), Number(events.at(-1).kv.mod_revision) + 1];
      feed.from = feed.next = next;
      // Iterate over a copy. An event may fill a socket and so remove its other watchers from the
      // feed, but they count as having received the event, and must still get it.
      for (const watcher of [...feed.watchers]) watcher.onAnswer(text);
    } else {
      feed.next = Math.max(feed.next, Number(header.revision) + 1);
    }
    this.#merge(feed);
  }

  /** @param {Feed} feed */
  #merge(feed) {
    const shared = this.#shared.get(feed.name);
    if (shared === feed || feed.watchers.size === 0) return;
    if (!shared || shared.from > feed.next || feed.from > shared.next) {
      this.#shared.set(feed.name, feed);
      return;
    }
    for (const watcher of feed.watchers) {
      this.remove(watcher);
      join(watcher, shared);
    }
  }
}

/**
 * The first revision that a watcher lacks.
 *
 * @param {Watcher} watcher
 */
export const nextOf = ({ next, feed }) => Math.max(next, feed?.next ?? 0);

/** @param {Watcher} watcher @param {Feed} feed */
function join(watcher, feed) {
  watcher.feed = feed;
  feed.watchers.add(watcher);
}
