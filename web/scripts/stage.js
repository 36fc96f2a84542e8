// A member on a stage: somebody watches its messages, cuts or slows its links, or holds it up. A host
// has this only in a page, and only once the page asks for it: see `Host.stage`.
//
//   module ──frame──► Stage.out ──► link          Stage ──{type: 'seen', messages}──► page
//   module ◄──frame── Stage.in ◄─── link

// What was seen is told in bundles, and of many that say the same at once only the first.
const TELL_EVERY_MS = 50;
// A slow link takes this long, and a lossy one loses this part.
const SLOW_MS = 400;
const LOSS = 0.3;

export class Stage {
  #glance; // of the module: what a frame says
  #tell;
  #watched = false;
  #faults = new Map(); // by the other end, as frames name it
  #seen = new Map();

  constructor(glance, tell) {
    this.#glance = glance;
    this.#tell = tell;
  }

  // Whether anybody wants to know of messages.
  watch(watched) {
    this.#watched = watched;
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
    if (this.#watched) this.#see(glance);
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

  #see(glance) {
    if (this.#seen.size === 0) setTimeout(() => this.#tellSeen(), TELL_EVERY_MS);
    // A pre-vote looks like the vote that follows it at once, and a replay needs both.
    const key = / Vote\w*$/.test(glance) ? `${glance} ${this.#seen.size}` : glance;
    if (!this.#seen.has(key)) this.#seen.set(key, performance.timeOrigin + performance.now());
  }

  #tellSeen() {
    const messages = [...this.#seen].map(([glance, at]) => [...glance.split(' ', 3), at]);
    this.#seen.clear();
    this.#tell({ type: 'seen', messages });
  }
}
