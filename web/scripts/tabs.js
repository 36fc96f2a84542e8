// Where the tabs of one browser meet when their page has no hub: a SharedWorker with the relay in
// it.
//
//   page, or a member's Worker ── port ──► secret of the page, maybe a lock, frames, null at the end
//                              ◄── port ── frames, { code, reason } at the end

import init, { Tabs } from '../../worker/package/generated/site/tabs/kvorum_tabs.js';

const LOOKS = 100;
const LOOK_MS = 50;

const ports = new Map(); // that are open, by number
let last = 0;

const started = init({ module_or_path: new URL('../../worker/package/generated/site/tabs/kvorum_tabs_bg.wasm', import.meta.url) })
  .then(() => new Tabs(new URL('.', import.meta.url).href, {
    send: (conn, frame) => ports.get(conn)?.postMessage(frame, [frame.buffer]),
    close(conn, code, reason) {
      ports.get(conn)?.postMessage({ code, reason });
      ports.get(conn)?.close();
      ports.delete(conn);
    },
  }));

// Waits until the page or the Worker is gone for which this lock is held. Firefox and Safari do not say that a port is
// closed at its other end.
async function freed(lock) {
  for (let look = 0; look < LOOKS; look += 1) {
    const { held } = await navigator.locks.query();
    // The page has asked for it just now.
    if (held.some(({ name }) => name === lock)) break;
    await new Promise((resume) => setTimeout(resume, LOOK_MS));
  }
  await navigator.locks.request(lock, () => {});
}

self.onconnect = async ({ ports: [port] }) => {
  const tabs = await started;
  last += 1;
  const conn = last;
  ports.set(conn, port);
  const end = () => ports.delete(conn) && tabs.closed(conn);
  port.onmessage = ({ data }) => {
    if (data === null) end();
    else if (typeof data === 'string') tabs.opened(conn, data);
    else if (data.lock) freed(data.lock).then(end);
    else tabs.frame(conn, data);
  };
  // Its tab or its Worker is gone without a word.
  port.addEventListener('close', end);
};
