// Tells when a page enters the back-forward cache, and when it returns.
//
// WebKit releases the Web Locks of a cached page, but only suspends its Workers, whose files stay open.
// It also drops the messages of the page's channels.
// https://github.com/WebKit/WebKit/pull/47797
// https://github.com/whatwg/fs/issues/17

/// <reference lib="dom" />

/**
 * @param {(isCached: boolean) => void} listener
 * @param {AbortSignal} signal ends the calls
 */
export function onPageCache(listener, signal) {
  const { document } = globalThis;
  if (!document) return;
  let leaving = new AbortController();
  signal.addEventListener('abort', () => leaving.abort());

  // The application may write in its own listeners, so this one is added last to the page's last
  // event. No later task runs.
  const leave = (/** @type {PageTransitionEvent} */ { persisted }) => {
    if (!persisted) return;
    leaving = new AbortController();
    const options = { once: true, signal: leaving.signal };
    const enter = () => listener(true);
    if ('onfreeze' in Document.prototype) document.addEventListener('freeze', enter, options);
    else addEventListener(document.hidden ? 'pagehide' : 'visibilitychange', enter, options);
  };
  const show = (/** @type {PageTransitionEvent} */ { persisted }) => {
    leaving.abort();
    if (persisted) listener(false);
  };
  addEventListener('pagehide', leave, { signal, capture: true });
  addEventListener('pageshow', show, { signal, capture: true });
}
