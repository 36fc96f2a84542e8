// One member, on this very thread. What is said to it and what it says are messages, so that it can
// as well be on another one: see thread.js of each platform.
//
//   start, ask, cancel, hold, end, stop, release ──► member ──► started, leads, answer, stopped, failed

import { Contact } from './contact.js';
import { Host } from './host.js';
import { instantiate } from '../generated/kvorum_worker.js';
import { progressTeller } from './joining.js';
import { LEAVE } from './leave.js';
import { endHost, startHost } from './lifecycle.js';
import { RELEASED } from './starts.js';
import { Upkeep } from './upkeep.js';

/**
 * A member that is told by the function that this returns, and that tells `tell`. `openFiles`
 * opens a directory of the platform's.
 */
export function member(openFiles, tell, openSidecar) {
  let host;
  let files;
  let upkeep;
  let leads = false;
  let givesUpPlace;
  let contact;

  // Clients ask the leader: a follower would only forward their requests.
  function tellIfElected({ role }) {
    const before = leads;
    leads = role === 'Leader';
    if (leads && !before) tell({ type: 'leads' });
  }

  // Nothing is to be saved: what was promised is synced.
  function end(message) {
    contact?.stop();
    contact = undefined;
    if (host) endHost(host);
    files?.close();
    upkeep?.stop();
    // The thread may start another member later.
    [host, files, upkeep, leads] = [];
    tell(message);
  }

  async function whilePaused(work) {
    const paused = host;
    paused.freeze();
    try {
      await work();
      paused.thaw();
    } catch (error) {
      const reason = `cannot reopen the member's files: ${error.message}`;
      if (host === paused) end({ type: 'failed', reason, restart: true });
    }
  }

  async function start({ module, options, dir, ports }) {
    try {
      ({ givesUpPlace } = options);
      const wasm = await instantiate(module);
      const tellProgress = progressTeller(tell);
      host = new Host(wasm, options, (message) => {
        upkeep?.hear(message);
        if (message.type === 'report' && options.joins) tellProgress(message.report);
        if (contact?.takes(message)) return;
        if (message.type === 'answer') tell(message);
        else if (message.type === 'report') tellIfElected(message.report);
        else if (message.type === 'left') end({ type: 'stopped' });
        else if (message.reason && files?.loss) end({ ...message, type: 'failed', reason: files.loss, kind: 'DirectoryLost' });
        else if (message.reason) end({ ...message, type: 'failed' });
      });
      if (options.sleeps) upkeep = new Upkeep(host);
      ports.forEach((port) => host.addPeer(port));
      if (options.joins) contact = new Contact(host, options, tell);
      files = dir && await openFiles(dir, { whilePaused });
      await startHost(host, wasm, files, await openSidecar?.(options));
    } catch (error) {
      end({ type: 'failed', reason: `${error?.message ?? error}`, kind: error?.kind });
      return;
    }
    tell({ type: 'started' });
  }

  return (message) => {
    if (contact && message.path === LEAVE && message.id) return contact.leave(message);
    contact?.noteRequest(message);
    switch (message.type) {
      case 'wake':
        contact?.wake();
        break;
      case 'start':
        start(message);
        break;
      case 'release':
        return host?.syncNow().then(() => host && end(RELEASED));
      case 'stop':
        if (host && givesUpPlace) host.leave();
        else if (host) host.finishArchive(() => end({ type: 'stopped' }));
        else tell({ type: 'stopped' });
        break;
      default:
        if (host) passOn(host, upkeep?.admit(message) ?? message);
    }
  };
}

/** Gives a host a message about the session of a client. */
export function passOn(host, message) {
  switch (message.type) {
    case 'ask':
      host.ask(message.session, message.id, message.path, message.request, message.token);
      break;
    case 'cancel':
      host.cancel(message.session, message.id);
      break;
    case 'hold':
      host.hold(message.session, message.isHeld);
      break;
    case 'end':
      host.end(message.session);
      break;
  }
}
