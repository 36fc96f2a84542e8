// The transport to several members in this process. It pipelines the puts of one key, so that they
// do not wait for each other.
// A member with `ordersPuts` keeps the order of those that it is given, so its name is their lane.

import { Cluster } from './cluster.js';

/** @import { Capabilities, Transport } from '../client/transport.js' */

/**
 * What may be in flight before puts wait again. A member that has ceased to lead forwards them one
 * at a time, and has to finish before they time out.
 */
const [WINDOW_CALLS, WINDOW_BYTES] = [256, 8 * 1024 * 1024];

export class PipelinedCluster extends Cluster {
  #members;
  #calls = 0;
  #bytes = 0;

  /** @param {unknown} platform @param {unknown[]} members */
  constructor(platform, members) {
    super(platform, members);
    this.#members = members;
  }

  /** @returns {Capabilities & { takesProtobuf: boolean }} */
  get capabilities() {
    if (this.#calls >= WINDOW_CALLS || this.#bytes >= WINDOW_BYTES) return super.capabilities;
    const putLane = `puts at member ${this.#members.indexOf(this.asked)}`;
    return { takesProtobuf: super.capabilities.takesProtobuf, order: 'puts', putLane };
  }

  /** @type {Transport['call']} */
  call(path, request, signal, token, write) {
    const answer = super.call(path, request, signal, token);
    if (!write) return answer;
    const bytes = request instanceof Uint8Array ? request.length : 0;
    const count = (/** @type {number} */ sign) => {
      this.#calls += sign;
      this.#bytes += sign * bytes;
    };
    const uncount = () => count(-1);
    count(1);
    answer.then(uncount, uncount);
    return answer;
  }
}
