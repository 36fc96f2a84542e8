// The events of a page after which its network may have changed.

/// <reference lib="dom" />

/**
 * Calls `wake` after each such event, until the signal is aborted.
 *
 * @param {() => void} wake
 * @param {AbortSignal} signal
 */
export function onWake(wake, signal) {
  const { document } = globalThis;
  if (!document?.defaultView) return;
  const wakeIfVisible = () => document.visibilityState === 'visible' && wake();
  document.defaultView.addEventListener('online', wake, { signal });
  document.addEventListener('resume', wake, { signal });
  document.addEventListener('visibilitychange', wakeIfVisible, { signal });
}
