// Derives the faults of a history from a seed. faults.mjs carries them out.

import { createHash } from 'node:crypto';

import { KINDS } from './hosts.mjs';

/** The kinds that an invitation makes guests. A guest votes only beside an even number of voters. */
const GUEST_KINDS = ['tab', 'node'];

/**
 * The steps of a history. The leadership first visits each kind. Then come a kill, a cut and the
 * replacement of one or two members, in any order.
 */
export function planOf(seed) {
  const planner = new Planner(seed);
  for (const kind of planner.shuffled(KINDS)) planner.steps.push({ fault: 'lead', kind });
  const parts = [
    () => planner.outage('kill'),
    () => planner.outage(planner.pick(['stall', 'reset'])),
    () => planner.replacements(),
  ];
  for (const part of planner.shuffled(parts)) part();
  return planner.steps;
}

/** A step in a few words, such as `add tab learner, kill the leader`. */
export function describe({ fault, kind, role, leaderFault }) {
  const words = [fault, kind, role].filter(Boolean).join(' ');
  return leaderFault
    ? `${words}, ${leaderFault.how} the leader after ${leaderFault.afterMs} ms`
    : words;
}

class Planner {
  steps = [];
  #seed;
  #draws = 0;
  #present = new Set(KINDS);
  #guest;

  constructor(seed) {
    this.#seed = seed;
  }

  /** A kill or a cut, which mostly hits the leader. */
  outage(how) {
    const kind = this.pick([...this.#present]);
    if (this.#votes(kind) && this.#chance(2 / 3)) this.steps.push({ fault: 'lead', kind });
    this.steps.push({ fault: how, kind, keepsMajority: this.#permanent() >= 3 });
  }

  /** After a guest has joined, a second replacement gives it a vote, and takes that away again. */
  replacements() {
    if (this.#chance(1 / 3)) this.#replace(this.pick(GUEST_KINDS), 'guest');
    const kind = this.pick(KINDS.filter((other) => other !== this.#guest));
    this.#replace(kind, this.pick(['voter', 'learner']));
  }

  #replace(kind, role) {
    if (this.#chance(1 / 2)) this.steps.push({ fault: 'lead', kind });
    this.steps.push({ fault: 'remove', kind, leaderFault: this.#leaderFault(20) });
    this.#present.delete(kind);
    if (this.#guest) this.steps.push({ fault: 'lead', kind: this.#guest });
    this.steps.push({ fault: 'add', kind, role, leaderFault: this.#leaderFault(500) });
    this.#present.add(kind);
    if (role === 'guest') this.#guest = kind;
    else this.steps.push({ fault: 'lead', kind });
  }

  /** Sometimes an outage of the leader, while the members have not all applied a change. */
  #leaderFault(withinMs) {
    if (!this.#chance(1 / 4)) return undefined;
    const how = this.pick(['kill', 'kill', 'stall', 'reset']);
    return { how, afterMs: Math.floor(this.#random() * withinMs) };
  }

  #permanent() {
    return this.#present.size - (this.#guest ? 1 : 0);
  }

  #votes(kind) {
    return kind !== this.#guest || this.#permanent() % 2 === 0;
  }

  pick(choices) {
    return choices[Math.floor(this.#random() * choices.length)];
  }

  shuffled(items) {
    const ranked = items.map((item) => [this.#random(), item]);
    return ranked.sort(([a], [b]) => a - b).map(([, item]) => item);
  }

  #chance(probability) {
    return this.#random() < probability;
  }

  #random() {
    this.#draws += 1;
    const digest = createHash('sha256').update(`${this.#seed} ${this.#draws}`).digest();
    return digest.readUInt32BE() / 2 ** 32;
  }
}
