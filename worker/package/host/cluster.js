// The way to members in this process. The newest leader is asked, and another one when it is gone.

import { Code, EtcdError } from '../client/error.js';
import { sizeError } from './request-size.js';
import { errorOfEnded } from './starts.js';

// In protobuf, which is for paths of gRPC, or in JSON for those of the gateway.
const said = (request) => (request instanceof Uint8Array || typeof request === 'string'
  ? request : JSON.stringify(request));

// Calls share a session, and each watch has one of its own.
const CALLS = 1;
const LOST = 'etcdserver: request timed out, possibly due to connection lost';

export class Cluster {
  onended; // is called when the last member has failed
  onprogress;
  oncontact;
  #members; // those that run, the leader first
  #calls = new Map(); // without an answer, by number
  #streams = new Map(); // by session
  #last = CALLS;
  #platform;
  #waiting = 0;
  #release;
  #closed;
  #why = { reason: 'all members have ended' };

  get capabilities() {
    return { takesProtobuf: true };
  }

  /** `members` have started; each has `post(message)`, `onmessage`, `end()`, and maybe `leads`. */
  constructor(platform, members) {
    this.#platform = platform;
    this.#members = [...members];
    for (const member of members) {
      member.onmessage = (message) => this.#hear(member, message);
      if (member.leads) this.#leads(member);
    }
  }

  /** The member that gets the next call. */
  get asked() {
    return this.#members[0];
  }

  call(path, request, signal, token) {
    return new Promise((resolve, reject) => {
      const [member] = this.#members;
      if (!member) throw errorOfEnded(this.#why.reason, this.#why.kind);
      const message = said(request);
      const refusal = sizeError(message);
      if (refusal) throw refusal;
      this.#last += 1;
      const id = this.#last;
      const abort = () => {
        this.#end(id)?.reject(signal.reason);
        member.post({ type: 'cancel', session: CALLS, id });
      };
      signal?.addEventListener('abort', abort);
      this.#calls.set(id, { member, resolve, reject, signal, abort });
      this.hold(1);
      member.post({ type: 'ask', session: CALLS, id, path, request: message, token });
    });
  }

  stream(path, request, { hear, lost }, token) {
    this.#last += 1;
    const session = this.#last;
    const [member] = this.#members;
    if (!member) {
      lost(errorOfEnded(this.#why.reason, this.#why.kind));
      return { say() {}, pause() {}, end() {} };
    }
    this.#streams.set(session, { member, hear, lost });
    const end = () => this.#streams.delete(session) && member.post({ type: 'end', session });
    const refuse = (error) => {
      if (!this.#streams.has(session)) return;
      end();
      lost(error);
    };
    const say = (message) => {
      const encoded = said(message);
      const refusal = sizeError(encoded);
      if (refusal) queueMicrotask(() => refuse(refusal));
      else member.post({ type: 'ask', session, id: 0, path, request: encoded, token });
    };
    if (request !== undefined) say(request);
    return {
      say,
      pause: (isHeld) => this.#streams.has(session) && member.post({ type: 'hold', session, isHeld }),
      end,
    };
  }

  // A process ends when nobody waits for anything.
  hold(more) {
    this.#waiting += more;
    if (this.#waiting > 0) this.#release ??= this.#platform.hold();
    else {
      this.#release?.();
      this.#release = undefined;
    }
  }

  /** Ends all calls and streams, as a broken connection does. The members go on. */
  disconnect() {
    for (const [id, { member }] of this.#calls) member.post({ type: 'cancel', session: CALLS, id });
    for (const [session, { member }] of this.#streams) member.post({ type: 'end', session });
    for (const member of this.#members) this.#lose(member);
  }

  /** Ends the members. */
  async close() {
    this.#why = { reason: 'this client is closed', kind: 'Closed' };
    this.hold(1);
    const members = this.#members.splice(0);
    for (const member of members) this.#lose(member);
    await Promise.all(members.map((member) => new Promise((resolve) => {
      member.onmessage = ({ type }) => {
        if (type === 'stopped' || type === 'failed') resolve(member.end());
      };
      member.post({ type: 'stop' });
    })));
    this.hold(-1);
  }

  #hear(member, message) {
    switch (message.type) {
      case 'answer':
        this.#answer(message);
        break;
      case 'progress':
        this.onprogress?.(message);
        break;
      case 'contact':
        this.oncontact?.(message.status);
        break;
      case 'leads':
        this.#leads(member);
        break;
      case 'failed':
        this.#why = message;
        this.#members.splice(this.#members.indexOf(member), 1);
        this.#lose(member);
        member.end();
        if (this.#members.length === 0) this.onended?.(message.reason, message.kind);
        else if (!message.isExpected) console.warn(`kvorum: a member has stopped by itself, and the others go on: ${message.reason}`);
        break;
    }
  }

  #leads(member) {
    this.#members.sort((one, other) => (other === member) - (one === member));
  }

  #answer({ session, id, code, text, bytes }) {
    const error = code === 0 ? undefined : new EtcdError(code, text);
    const answer = error ? undefined : bytes ?? JSON.parse(text);
    if (session !== CALLS) {
      const stream = this.#streams.get(session);
      if (!error) {
        stream?.hear(answer);
      } else if (this.#streams.delete(session)) {
        stream.lost(error);
      }
      return;
    }
    const call = this.#end(id);
    if (error) call?.reject(error);
    else call?.resolve(answer);
  }

  // The call with this number is over; nothing if it was.
  #end(id) {
    const call = this.#calls.get(id);
    if (!call) return undefined;
    this.#calls.delete(id);
    call.signal?.removeEventListener('abort', call.abort);
    this.hold(-1);
    return call;
  }

  // A member is gone. What it was asked may have happened.
  #lose(member) {
    const end = errorOfEnded(this.#why.reason, this.#why.kind);
    const isFinal = this.#members.length === 0 && end.code === Code.DataLoss;
    const error = isFinal ? end : new EtcdError(Code.Unavailable, LOST);
    for (const [id, call] of this.#calls) {
      if (call.member === member) this.#end(id).reject(error);
    }
    for (const [session, stream] of this.#streams) {
      if (stream.member !== member) continue;
      this.#streams.delete(session);
      stream.lost(error);
    }
  }
}
