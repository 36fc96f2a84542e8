// The error of a wait that has run out. `cargo xtask test` repeats a test that fails with a
// `TimeoutError`, because the machine may have been busy. A crash must never be repeated away, so
// after one the error is a plain one, which quotes it.

/** What Rust says of a panic, a host of its member's, and an engine of a trap in wasm. */
const CRASH = /panicked at|the member crashed: |RuntimeError: /;
const QUOTED_CHARS = 1000;

let crashes = [];

/** Tells the runner of a failure after which no test of this file may be repeated. */
export function reportCrash(text) {
  console.log(`CRASHED: ${text}`);
}

function note(crash) {
  crashes.push(crash);
  reportCrash(crash());
}

/** The error for a wait that has run out. */
export function timedOut(message) {
  return blameCrashes(Object.assign(new Error(message), { name: 'TimeoutError' }));
}

/** Returns the error, or a plain one in place of a timeout that a crash may have caused. */
export function blameCrashes(error) {
  if (error?.name !== 'TimeoutError') return error;
  if (crashes.length === 0 && !CRASH.test(error.message)) return error;
  return new Error([error.message, ...crashes.map((crash) => crash())].join('\n'));
}

/** Adds a text to an error's message. A timeout stays one, unless the text tells of a crash. */
export function withText(error, text) {
  const longer = new Error(`${error.message}\n${text}`, { cause: error });
  return blameCrashes(Object.assign(longer, { name: error.name }));
}

/** Throws the error of `execFile`, as a timeout if its option `timeout` has ended the program. */
export function throwExecError(error) {
  if (!error.killed || error.code !== null) throw error;
  throw timedOut(`waited in vain for the end of a program: ${error.message}${error.stdout}`);
}

/** Notes a panic in a process's output, and its end unless `child.kill` has asked for that. */
export function watchProcess(name, child) {
  for (const stream of [child.stdout, child.stderr]) {
    let [tail, quote] = ['', ''];
    stream?.on('data', (data) => {
      const text = tail + data;
      tail = text.slice(-QUOTED_CHARS);
      if (quote) {
        quote = (quote + data).slice(0, QUOTED_CHARS);
      } else if (CRASH.test(text)) {
        quote = quoteOf(text);
        // Rust writes the message of a panic after its place, so it may come later.
        note(() => `${name}: ${quote}`);
      }
    });
  }
  // `child.killed` is also true after a signal that only pauses the process.
  let wasTold = false;
  const kill = child.kill?.bind(child);
  child.kill = (signal) => {
    wasTold ||= !['SIGSTOP', 'SIGCONT'].includes(signal);
    return kill(signal);
  };
  child.on('exit', (code, signal) => {
    const wasAsked = wasTold && [null, 'SIGKILL', 'SIGTERM', 'SIGINT'].includes(signal);
    if (!wasAsked) note(() => `${name} has ended unasked, with ${signal ?? code}`);
  });
  return child;
}

/** Notes a panic on the console of a page, an uncaught error in it, and its crash. */
export function watchPage(page) {
  page.on('console', (message) => {
    const text = message.text();
    if (CRASH.test(text)) note(() => `a page: ${quoteOf(text)}`);
  });
  page.on('worker', (worker) => worker.evaluate(logFailures).catch(() => {}));
  page.on('pageerror', (error) => note(() => `a page: uncaught: ${error.message}`));
  page.on('crash', () => note(() => 'a page has crashed'));
}

/** The crashes of one test say nothing about the next. */
export function forgetCrashes() {
  crashes = [];
}

/** Runs in a Worker. Its member's crash is only a message to the page, which starts another one. */
function logFailures() {
  const post = self.postMessage.bind(self);
  self.postMessage = (message, ...rest) => {
    if (message?.type === 'failed') console.debug(message.reason);
    post(message, ...rest);
  };
}

function quoteOf(text) {
  const start = text.search(CRASH);
  return text.slice(start, start + QUOTED_CHARS);
}
