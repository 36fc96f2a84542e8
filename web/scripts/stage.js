// A member on a stage: somebody watches its messages, cuts or slows its links, or holds it up. A host
// has this only in a page, and only once the page asks for it: see `Host.stage`.
//
//   module ──frame──► Stage.out ──► link          Stage ──{type: 'seen', messages}──► page
//   module ◄──frame── Stage.in ◄─── link

import { Recording } from './recording.js';

// A slow link takes this long, and a lossy one loses this part.
const SLOW_MS = 400;
const LOSS = 0.3;

export class Stage {
  #glance; // of the module: what a frame says
  #recording;
  #watched = false;
  #faults = new Map(); // by the other end, as frames name it

  constructor(glance, tell) {
    this.#glance = glance;
    this.#recording = new Recording(tell);
  }

  // Whether anybody wants to know of messages.
  watch(watched, holdsHeartbeats = false) {
    this.#watched = watched;
    this.#recording.holdsHeartbeats = holdsHeartbeats;
  }

  // Links that are not as they should be: `[[names of the other end], 'Slow' | 'Lossy' | 'Cut']`.
  trouble(faults) {
    this.#faults = new Map(faults.flatMap(([names, kind]) => names.map((name) => [name, kind])));
  }

  // A frame leaves by `send`, whose answer is passed on if it is sent now. The module is the caller,
  // so it can read the frame only in `afterCall`.
  out(frame, send, afterCall) {
    const mayBeLost = this.#faults.size > 0;
    afterCall(() => this.#pass(frame, 1, mayBeLost ? send : () => {}));
    return !mayBeLost && send();
  }

  // A frame comes; `take` is for the member.
  in(frame, take) {
    this.#pass(frame, 0, take);
  }

  #pass(frame, other, go) {
    if (!this.#watched && this.#faults.size === 0) return go();
    const glance = this.#glance(frame);
    if (!glance) return go();
    if (this.#watched) this.#recording.add(glance);
    switch (this.#faults.get(glance.split(' ')[other])) {
      case 'Cut':
        return undefined;
      case 'Lossy':
        return Math.random() < LOSS ? undefined : go();
      case 'Slow':
        setTimeout(go, SLOW_MS);
        return undefined;
      default:
        return go();
    }
  }
}
