// Serves a socket that observes an election. After hibernation it observes again, and skips the
// leader that it has already sent.

import { Code, EtcdError } from '../../client/error.js';
import { OBSERVE, parseRequest } from './calls.js';
import { checkQueueName } from './waiter.js';

/** @import { Services } from '../object/services.js' */
/** @import { Answer } from './calls.js' */
/** @import { Connection } from './sockets.js' */

export class Observer {
  #connection;
  #state;
  /** @type {ReturnType<Services['open']> | undefined} */
  #stream;

  /**
   * @param {Connection} connection
   * @param {{ name: string, told?: string }} [state] `told` identifies the last leader that was
   *   sent, by the revisions of its key
   */
  constructor(connection, state) {
    this.#connection = connection;
    this.#state = state;
  }

  /** @param {string} text */
  say(text) {
    if (this.#state) throw new EtcdError(Code.InvalidArgument, 'a socket observes one election');
    this.#state = { name: checkQueueName(parseRequest(text).name) };
    this.#connection.save(this.#state);
    this.resume();
  }

  resume() {
    const [connection, state] = [this.#connection, this.#state];
    if (!state || connection.isClosed) return;
    this.#stream = connection.running.services.open(
      OBSERVE,
      (/** @type {Answer} */ answer) => {
        if (answer.code !== 0) {
          connection.close(answer);
          return;
        }
        const { kv } = JSON.parse(answer.text);
        const told = `${kv.create_revision} ${kv.mod_revision}`;
        if (told === state.told) return;
        connection.save(Object.assign(state, { told }));
        connection.sendResult(answer.text);
      },
      connection.caller.user,
    );
    this.#stream.say(JSON.stringify({ name: state.name }));
  }

  /** @param {boolean} isHeld */
  hold(isHeld) {
    this.#stream?.hold(isHeld);
  }

  end() {
    this.#stream?.end();
  }
}
