// Runs WebKitGTK's MiniBrowser on a virtual screen, controlled by the WebDriver protocol.

import { spawn } from 'node:child_process';
import { once } from 'node:events';

import { need } from '../../lib/env.mjs';
import { freePorts } from '../../lib/ports.mjs';
import { until } from '../../lib/until.mjs';

/** WebKit renders without a GPU here, so it is slow on a busy machine. */
const TIMEOUT_MS = 150_000;

export class WebKit {
  /** Starts a browser with a new profile, until the end of the test. */
  static async start(stage) {
    const screen = ['-displayfd', '1', '-screen', '0', '1280x1024x24', '-nolisten', 'tcp'];
    const xvfb = spawnForTest(stage, 'XVFB', screen);
    const [display] = await once(xvfb.stdout, 'data');
    const [port] = await freePorts(1);
    const env = { ...process.env, DISPLAY: `:${String(display).trim()}` };
    spawnForTest(stage, 'WEBKIT_DRIVER', [`--port=${port}`], { env });
    const webkit = new WebKit(`http://127.0.0.1:${port}`);
    await until('the driver to answer', () => webkit.#request('GET', '/status'));
    const { sessionId } = await webkit.#request('POST', '/session', { capabilities: {} });
    webkit.url += `/session/${sessionId}`;
    // The test's cleanups run in order, and the session must be closed before its driver is killed.
    stage.others.unshift({ end: () => webkit.#request('DELETE', '') });
    return webkit;
  }

  constructor(url) {
    this.url = url;
  }

  async #request(method, path, body) {
    const response = await fetch(this.url + path, { method, body: body && JSON.stringify(body) });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`${value.error}: ${value.message}`);
    return value;
  }

  goto(url) {
    return this.#request('POST', '/url', { url });
  }

  /** Waits until the text of an element matches. */
  waitForText(selector, pattern) {
    const script = 'return document.querySelector(arguments[0])?.textContent ?? ""';
    return until(
      `${selector} to match ${pattern}`,
      async () => {
        const text = await this.#request('POST', '/execute/sync', { script, args: [selector] });
        if (!pattern.test(text)) throw new Error(text.slice(0, 2000));
        return true;
      },
      TIMEOUT_MS,
    );
  }

  /** Clicks a button once it exists. */
  async press(label) {
    const value = `//button[normalize-space()="${label}"]`;
    const button = await until(`the button ${label}`, () =>
      this.#request('POST', '/element', { using: 'xpath', value }),
    );
    await this.#request('POST', `/element/${Object.values(button)[0]}/click`, {});
  }
}

function spawnForTest(stage, program, args, options) {
  const child = spawn(need(program), args, { stdio: ['ignore', 'pipe', 'ignore'], ...options });
  stage.ends({ end: () => child.kill() });
  return child;
}
