// etcd's JSON gateway over a member of this very object: by HTTP, where a watch is a line for each
// answer, and by WebSocket, where each line is a message. What calls there are the module knows.

// Calls share a session, and each stream has one of its own.
const CALLS = 1;
const JSON_TYPE = { 'Content-Type': 'application/json' };
const STREAMS = /^\/v3(beta)?\/(watch|lease\/keepalive)$/;
const LASTS = /\/(watch|observe)$/;
const PROBES = ['/health', '/version'];
// The most bytes that may wait for whoever watches: all objects here share 128 MB. A slower one is
// told so, and that is the last that it hears.
const WAITING_BYTES = 16 * 1024 * 1024;
const SLOW = {
  code: 14,
  text: 'the watch stream is read too slowly; watch again from the last revision seen',
};
// The size of one request in JSON, which has room for the largest one that a member takes, and that
// of all requests without an answer. Small ones are taken in any case.
const REQUEST_BYTES = 4 * 1024 * 1024;
const HELD_BYTES = 32 * 1024 * 1024;
const SMALL_BYTES = 64 * 1024;
// The requests in the body of one watch: WATCHES_PER_SESSION in crates/api/src/limits.rs.
const BODY_REQUESTS = 10_000;
const TOO_MANY = { code: 8, text: 'etcdserver: too many requests' };

export class Services {
  #host;
  #wasm;
  #last = CALLS;
  #held = 0; // bytes of the requests that are being read or answered
  #calls = new Map(); // who waits for an answer, by its number
  #streams = new Map(); // who hears of watches, by session

  constructor(host, wasm) {
    this.#host = host;
    this.#wasm = wasm;
  }

  // The member has answered.
  hear({ session, id, code, text }) {
    if (session === CALLS) {
      // Without a number it is for all: their session is over.
      for (const call of id === 0 ? [...this.#calls.keys()] : [id]) {
        this.#calls.get(call)?.({ code, text });
        this.#calls.delete(call);
      }
    } else {
      this.#streams.get(session)?.({ code, text });
    }
  }

  async fetch(request) {
    const { pathname, search } = new URL(request.url);
    if (PROBES.includes(pathname)) return this.#probe(pathname + search);
    if (request.headers.get('Upgrade') === 'websocket') return this.#converse(pathname, request);
    if (request.method !== 'POST') return this.#refuse({ code: 12, text: 'Method Not Allowed' });
    const pieces = [];
    let [held, refusal] = [0, undefined];
    try {
      // A body that is refused is still read to its end, so that its sender gets the answer.
      for await (const piece of request.body ?? []) {
        refusal ??= this.#refusalOf(held + piece.length);
        if (refusal) continue;
        pieces.push(piece);
        held += piece.length;
        this.#held += piece.length;
      }
      if (refusal) return this.#refuse(refusal);
      return await this.#post(pathname, await new Blob(pieces.splice(0)).text(), tokenOf(request));
    } finally {
      this.#held -= held;
    }
  }

  // The error for a request of this size, if it is not taken.
  #refusalOf(bytes) {
    if (bytes > REQUEST_BYTES) {
      return { code: 8, text: `a request of more than ${REQUEST_BYTES} bytes of JSON` };
    }
    return bytes > SMALL_BYTES && this.#held > HELD_BYTES ? TOO_MANY : undefined;
  }

  async #post(pathname, body, token) {
    if (LASTS.test(pathname)) return this.#watch(pathname, body, token);
    const { code, text } = await this.ask(pathname, body, token);
    if (code !== 0) return this.#refuse({ code, text });
    const answer = STREAMS.test(pathname) ? line({ code, text }) : text;
    return new Response(answer, { headers: JSON_TYPE });
  }

  // What comes of a call: JSON, or the code of an error and its words.
  ask(path, body, token) {
    return new Promise((resolve) => {
      this.#last += 1;
      this.#calls.set(this.#last, resolve);
      this.#host.ask(CALLS, this.#last, path, body, token);
    });
  }

  #refuse({ code, text }) {
    const status = this.#wasm.httpStatus(code);
    return Response.json({ code, message: text }, { status });
  }

  // A stream of watches. Gives what says something on it, and what ends it.
  open(path, hear, token) {
    this.#last += 1;
    const session = this.#last;
    this.#streams.set(session, hear);
    return {
      say: (text) => this.#host.ask(session, 0, path, text, token),
      end: () => this.#streams.delete(session) && this.#host.end(session),
    };
  }

  #watch(path, body, token) {
    // Requests may follow each other without anything between them, as in etcd.
    const requests = [];
    for (const request of values(body)) {
      if (requests.push(request) > BODY_REQUESTS) return this.#refuse(TOO_MANY);
    }
    const { readable, writable } = new TransformStream();
    const writer = writable.getWriter();
    const encoder = new TextEncoder();
    let waiting = 0;
    const stream = this.open(path, (given) => {
      const answer = waiting > WAITING_BYTES ? SLOW : given;
      const bytes = encoder.encode(line(answer));
      waiting += bytes.length;
      writer.write(bytes).then(() => { waiting -= bytes.length; }, () => stream.end());
      if (answer === SLOW) stream.end();
      if (answer.code !== 0) writer.close().catch(() => {});
    }, token);
    writer.closed.catch(() => stream.end());
    for (const request of requests) stream.say(request);
    return new Response(readable, { headers: JSON_TYPE });
  }

  #converse(path, request) {
    const [theirs, ours] = Object.values(new WebSocketPair());
    const tell = (given) => {
      const answer = ours.bufferedAmount > WAITING_BYTES ? SLOW : given;
      ours.send(line(answer).trimEnd());
      if (answer !== SLOW) return;
      stream.end();
      ours.close(1000);
    };
    const token = tokenOf(request);
    const stream = LASTS.test(path) ? this.open(path, tell, token) : undefined;
    ours.addEventListener('message', async ({ data }) => {
      if (typeof data !== 'string') return;
      const refusal = this.#refusalOf(data.length);
      if (refusal) {
        stream?.end();
        ours.send(line(refusal).trimEnd());
        ours.close(1000);
        return;
      }
      if (stream) {
        stream.say(data);
        return;
      }
      this.#held += data.length;
      const answer = await this.ask(path, data, token);
      this.#held -= data.length;
      ours.send(STREAMS.test(path) || answer.code !== 0 ? line(answer).trimEnd() : answer.text);
      if (!STREAMS.test(path)) ours.close(1000);
    });
    ours.addEventListener('close', () => stream?.end());
    ours.accept();
    const protocol = request.headers.get('Sec-WebSocket-Protocol');
    const headers = protocol?.startsWith('Bearer') ? { 'Sec-WebSocket-Protocol': 'Bearer' } : {};
    return new Response(null, { status: 101, webSocket: theirs, headers });
  }

  // `/health` or `/version`, as the member says.
  async #probe(path) {
    const { code, text } = await this.ask(path, '');
    if (code === 0) return new Response(text, { headers: JSON_TYPE });
    return Response.json({ health: 'false', reason: text }, { status: 503 });
  }
}

// What a user of etcd's got when it logged in.
const tokenOf = ({ headers }) => headers.get('Grpc-Metadata-Token')
  || headers.get('Authorization')?.replace(/^Bearer /i, '')
  || undefined;

function line({ code, text }) {
  if (code === 0) return `{"result":${text}}\n`;
  return `${JSON.stringify({ error: { code, message: text } })}\n`;
}

// JSON values one after the other: objects, as all requests are.
function* values(text) {
  let [depth, start, quoted] = [0, 0, false];
  for (let at = 0; at < text.length; at += 1) {
    const sign = text[at];
    if (quoted && sign === '\\') at += 1;
    else if (sign === '"') quoted = !quoted;
    else if (!quoted && sign === '{') depth += 1;
    else if (!quoted && sign === '}') {
      depth -= 1;
      if (depth === 0) {
        yield text.slice(start, at + 1);
        start = at + 1;
      }
    }
  }
  if (text.slice(start).trim()) yield text.slice(start);
}
