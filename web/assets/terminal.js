// The terminal as people see it: what was said, and a line to type in. What commands do is in the
// module terminal/, which is etcdctl. An element of its own, so that any page can have one: each
// session that it needs is an event `session` with a port, at whose other end somebody answers as a
// member would.

import { define, restoreEnded } from './manifest.js';
import { continues, dropRestOfPaste, splitHereDocument, withPaste } from './paste.js';
import { endWorkAtNextLesson, mayTakeFocus } from './terminal-lessons.js';
import { loadModule } from '../scripts/wasm.js';

const module = loadModule('terminal');

const href = new URL('terminal.css', import.meta.url);
document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href }));

const WELCOME = 'etcdctl, for this cluster. To list the commands, type: help\n'
  + 'Tab completes, ↑ brings back, Ctrl-C ends a command.\n';
/** Characters that are kept of what was said. */
const LOG_CHARS = 1_000_000;
/** Lines that are remembered. */
const HISTORY = 500;
const REMEMBERED = 'kvorum/terminal';
/** The exit code of a command that somebody ended: they know. */
const INTERRUPTED = 130;
/** What may follow is shown up to this many words. */
const OFFERS = 60;
const SHELL = '$ ';
/** The prompt for the rest of a line that ends with a backslash. */
const MORE = '> ';

/** One command that runs: what it needs of its terminal. */
class Job {
  constructor(terminal, line) {
    this.terminal = terminal;
    this.said = line;
    /** The prompt is free for the next one. */
    this.isBehind = false;
    this.ends = [];
  }

  connect(member) {
    const { port1, port2 } = new MessageChannel();
    const detail = { port: port2, member };
    this.terminal.dispatchEvent(new CustomEvent('session', { detail, bubbles: true }));
    return port1;
  }

  /** Asks the page for its addresses and members: see web/terminal/src/endpoints.rs. */
  describe() {
    const detail = { url: undefined, isServer: false, isInBrowser: false, hosted: [] };
    this.terminal.dispatchEvent(new CustomEvent('describe', { detail, bubbles: true }));
    return detail;
  }

  print(text) {
    this.terminal.say(text, 'out', this);
  }

  complain(text) {
    this.terminal.say(text, 'err', this);
  }

  line() {
    if (this.input) return Promise.resolve(this.input.shift());
    return this.terminal.read({ placeholder: 'the command reads; Ctrl-D ends that' });
  }

  password(question) {
    return this.terminal.read({ prompt: question, secret: true });
  }

  interrupted() {
    return new Promise((resolve) => this.ends.push(resolve));
  }

  interrupt() {
    for (const end of this.ends.splice(0)) end();
  }

  /** Tells the page of something that lessons count. */
  count(detail) {
    this.terminal.dispatchEvent(new CustomEvent('count', { detail, bubbles: true }));
  }

  /** Tells manifest.js or kubernetes.js what the kubelet has to start. */
  announce(name, detail) {
    dispatchEvent(new CustomEvent(name, { detail }));
  }

  /** Shows the editor of a manifest below the command. */
  editManifest(path) {
    define();
    this.terminal.querySelector('kvorum-manifest')?.remove();
    const editor = document.createElement('kvorum-manifest');
    editor.dataset.path = path;
    editor.autofocus = true;
    this.terminal.log.append(editor);
  }

  save(name, parts) {
    const link = document.createElement('a');
    link.href = URL.createObjectURL(new Blob(parts));
    link.download = name;
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
  }
}

class Terminal extends HTMLElement {
  /** A line that is typed for its user, each time that it is set. */
  static observedAttributes = ['run'];

  attributeChangedCallback(_name, _before, line) {
    if (line && this.input) this.send(line);
  }

  connectedCallback() {
    if (this.input) return;
    this.innerHTML = `
      <div class="log" role="log" aria-label="Output" tabindex="0"><div></div></div>
      <div class="jobs" role="group" aria-label="Running commands"></div>
      <p class="offers" role="status"></p>
      <form>
        <span class="prompt" aria-hidden="true"></span>
        <input class="line" aria-label="Command" autocomplete="off" autocapitalize="off" autocorrect="off"
          spellcheck="false" enterkeyhint="go">
      </form>`;
    this.log = this.querySelector('.log > div');
    this.jobs = this.querySelector('.jobs');
    this.offers = this.querySelector('.offers');
    this.prompt = this.querySelector('.prompt');
    this.input = this.querySelector('input');
    this.chars = 0;
    /** Lines that nobody has read yet; undefined is the end of input. */
    this.typed = [];
    /** Commands from the page. They wait for the shell, and are never the input of a command. */
    this.sent = [];
    this.history = remembered();
    this.place = this.history.length;
    this.querySelector('form').addEventListener('submit', (event) => {
      event.preventDefault();
      this.enter([this.input.value]);
      this.input.value = '';
    });
    this.input.addEventListener('keydown', (event) => this.key(event));
    this.input.addEventListener('input', () => this.offer([]));
    this.input.addEventListener('paste', (event) => this.paste(event));
    this.say(WELCOME, 'note');
    endWorkAtNextLesson(this);
    if (this.getAttribute('run')) this.send(this.getAttribute('run'));
    this.focus();
    this.shell().catch((error) => this.say(`The terminal has failed: ${error}\n`, 'err'));
  }

  /** The page removes the terminal at a logout, and nothing of it is left for the next user. */
  disconnectedCallback() {
    this.endCommands();
    module.then(({ forget }) => forget());
  }

  endCommands() {
    this.typed = [];
    this.sent = [];
    this.front?.interrupt();
    for (const stop of this.jobs.children) stop.job.interrupt();
  }

  focus() {
    if (mayTakeFocus()) this.input?.focus();
  }

  /** Reads a line, runs its command, and begins again. */
  async shell() {
    await module;
    for (;;) {
      if (this.typed.length === 0) this.pastedLast = undefined;
      let line = await this.read({ prompt: SHELL });
      // A line that ends with a backslash continues: its `--endpoints` apply to the next one.
      while (continues(line ?? '')) {
        const rest = await this.read({ prompt: MORE });
        line = rest === undefined ? '' : line.trimEnd().slice(0, -1) + rest;
      }
      if (line?.trim()) this.remember(line);
      if (line?.trim() === 'clear') this.clear();
      else if (line?.trim()) await this.run(line);
    }
  }

  /** Ends with the command, or once it runs on beside the prompt. */
  async run(text) {
    const { line, input } = splitHereDocument(text);
    const { run, runsOn } = await module;
    await restoreEnded();
    const job = Object.assign(new Job(this, line), { input });
    const ended = run(line, job).then((code) => {
      if (code !== 0 && code !== INTERRUPTED) this.say(`exit code ${code}\n`, 'code', job);
      if (code !== 0 && !job.isBehind) dropRestOfPaste(this);
    });
    if (!runsOn(line)) {
      this.front = job;
      await ended.finally(() => { this.front = null; });
      return;
    }
    job.isBehind = true;
    job.stop = document.createElement('button');
    job.stop.type = 'button';
    job.stop.job = job;
    job.stop.textContent = line;
    job.stop.setAttribute('aria-label', `Stop ${line}`);
    job.stop.addEventListener('click', () => {
      job.interrupt();
      this.focus();
    });
    this.jobs.append(job.stop);
    this.last = job;
    ended.finally(() => {
      job.stop.remove();
      if (this.last === job) this.last = null;
    });
  }

  /** The next line that is typed; undefined at the end of input. */
  read({ prompt = '', placeholder = '', secret = false }) {
    return new Promise((resolve) => {
      // A command that ended while it was reading does not read any more.
      this.reader = { prompt, secret, resolve };
      this.prompt.textContent = prompt;
      this.input.placeholder = placeholder;
      this.input.type = secret ? 'password' : 'text';
      this.feed();
    });
  }

  enter(lines) {
    this.typed.push(...lines);
    this.feed();
  }

  send(line) {
    this.sent.push(line);
    if (this.reader && this.reader.prompt !== SHELL) {
      this.say(`This runs after the command that waits for your input; Ctrl-C ends that one: ${line}\n`, 'note');
    }
    this.feed();
  }

  feed() {
    const { reader } = this;
    const lines = this.typed.length === 0 && reader?.prompt === SHELL ? this.sent : this.typed;
    if (!reader || lines.length === 0) return;
    const line = lines.shift();
    this.reader = null;
    this.prompt.textContent = '';
    this.input.placeholder = '';
    this.input.type = 'text';
    if (line !== undefined) this.say(`${reader.prompt}${reader.secret ? '' : line}\n`, 'in');
    reader.resolve(line);
  }

  /** Adds text to the log. That of a command beside the prompt says whose it is. */
  say(text, kind, job) {
    let last = this.log.lastElementChild;
    if (last?.kind !== kind || last.job !== job) {
      last = document.createElement('pre');
      Object.assign(last, { kind, job, className: kind });
      if (job?.isBehind) {
        last.classList.add('behind');
        if (job.hasSpoken) last.dataset.from = job.said;
        job.hasSpoken = true;
      }
      this.log.append(last);
    }
    // A table that is broken over lines is none.
    if (text.startsWith('┌')) last.classList.add('wide');
    const left = text.length - LOG_CHARS;
    last.append(left > 0 ? `${text.slice(0, LOG_CHARS)}\n(${left} characters more)\n` : text);
    this.chars += text.length;
    while (this.chars > LOG_CHARS && this.log.firstElementChild !== last) {
      this.chars -= this.log.firstElementChild.textContent.length;
      this.log.firstElementChild.remove();
    }
  }

  clear() {
    this.log.replaceChildren();
    this.chars = 0;
  }

  key(event) {
    const does = this.does(event);
    if (!does) return;
    event.preventDefault();
    does();
  }

  /** What a key does that does not only type. */
  does(event) {
    const { input } = this;
    if (event.ctrlKey && !event.altKey && !event.metaKey) {
      const isSelected = input.selectionStart !== input.selectionEnd || !getSelection().isCollapsed;
      if (event.key === 'c' && !isSelected) return () => this.interrupt();
      if (event.key === 'd' && !input.value) return () => this.enter([undefined]);
      if (event.key === 'l') return () => this.clear();
    }
    if (event.key === 'ArrowUp') return () => this.recall(-1);
    if (event.key === 'ArrowDown') return () => this.recall(1);
    // With nothing typed it leads on to the next control, as everywhere.
    if (event.key === 'Tab' && !event.shiftKey && input.value) return () => this.complete();
    return null;
  }

  /** Gives up the line, or ends the command that was started last. */
  interrupt() {
    const { front, last, input } = this;
    this.typed = [];
    if (front) front.interrupt();
    else if (!input.value) last?.interrupt();
    this.say(`${this.prompt.textContent}${input.value}^C\n`, 'in');
    input.value = '';
    this.offer([]);
    if (!front && this.reader?.prompt === MORE) this.enter([undefined]);
  }

  recall(step) {
    const place = this.place + step;
    if (place < 0 || place > this.history.length) return;
    this.place = place;
    this.input.value = this.history[place] ?? '';
    this.input.setSelectionRange(this.input.value.length, this.input.value.length);
  }

  remember(line) {
    if (this.history.at(-1) !== line) this.history.push(line);
    this.history.splice(0, this.history.length - HISTORY);
    this.place = this.history.length;
    try {
      // Until the tab is closed, and nothing that may hold a password.
      const kept = this.history.filter((one) => !/user|passw|token/i.test(one));
      sessionStorage.setItem(REMEMBERED, JSON.stringify(kept));
    } catch {
      // The browser keeps nothing for this page.
    }
  }

  async complete() {
    const { input } = this;
    const [before, after] = [input.value.slice(0, input.selectionStart), input.value.slice(input.selectionStart)];
    const { complete } = await module;
    const words = await complete(before, new Job(this, before));
    // Somebody has typed on.
    if (input.value !== before + after || words.length === 0) return;
    const begun = before.slice(before.search(/\S*$/));
    const same = words.reduce((a, b) => {
      let length = 0;
      while (length < a.length && a[length] === b[length]) length += 1;
      return a.slice(0, length);
    });
    const isWhole = words.length === 1 && !same.endsWith('/');
    const line = before.slice(0, before.length - begun.length) + same + (isWhole ? ' ' : '');
    input.value = line + after;
    input.setSelectionRange(line.length, line.length);
    this.offer(same === begun && words.length > 1 ? words : []);
  }

  offer(words) {
    const more = words.length > OFFERS ? ` … and ${words.length - OFFERS} more` : '';
    this.offers.textContent = words.slice(0, OFFERS).join('  ') + more;
  }

  /** Several lines are typed one after the other; the last one waits for Enter. */
  paste(event) {
    const text = event.clipboardData.getData('text');
    if (!text.includes('\n')) return;
    event.preventDefault();
    const lines = withPaste(this.input, text).split(/\r?\n/);
    this.input.value = lines.pop();
    this.pastedLast = this.input.value;
    this.enter(lines);
  }
}

function remembered() {
  try {
    return JSON.parse(sessionStorage.getItem(REMEMBERED)) ?? [];
  } catch {
    return [];
  }
}

customElements.define('kvorum-terminal', Terminal);
