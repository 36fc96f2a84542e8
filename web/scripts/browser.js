// A member's host in a browser: a dedicated Worker with its directory in OPFS, a port to the page
// and one to each other member of that page, and a WebSocket to the relay behind which all others
// are.
//
//   page ──start, peer, relay, client, stop, pause, crash, resume──► this ──► Host ──► Member (wasm)
//   page ──watch, trouble, freeze, thaw──► this ──► Stage, Host
//   page ◄──storage, report, server, formed, left, paused, halted, failed, seen── this
//
// Ticks come from this Worker's own timer: the page's is slowed when its tab is hidden.

import { MEMBERS_DIR } from '../../worker/package/generated/constants.js';
import * as wasm from '../../worker/package/generated/site/kvorum_worker.js';
import { Host } from '../../worker/package/host/host.js';
import { OpfsFiles, holdsData, isRefusal } from '../../worker/package/browser/opfs.js';
import { startConverting } from '../../worker/package/host/lifecycle.js';
import { Stage } from './stage.js';

// The module loads while the page finds out whether the member may start.
const loaded = wasm.default({ module_or_path: new URL('../../worker/package/generated/site/kvorum_worker_bg.wasm', import.meta.url) });
loaded.catch(() => {}); // `start` tells

let directory = null; // of this member in OPFS, if there is one
let files = null; // in it
let disk; // for the module
let host;
let startOptions = {};
let pausing = false; // it leaves to go on later

const post = (message, transfer = []) => self.postMessage(message, transfer);

// What the member tells, on its way to the page.
function tell(message, transfer) {
  switch (message.type) {
    case 'torn':
      console.warn(`kvorum: ${self.name}:`, message.words);
      return;
    case 'formed':
      mark(message.cluster);
      break;
    case 'left':
      leftOff();
      return;
    case 'halted':
      end();
      break;
    case 'failed':
      files?.close();
      break;
  }
  post(message, transfer);
}

// Ends the member and frees its files.
function end() {
  host.shut();
  files?.close();
}

// A member in memory stops without its Worker: its disk is here.
function leftOff() {
  const member = host.shut();
  if (pausing) member?.free();
  else files?.close();
  post({ type: pausing ? 'paused' : 'left' });
}

// The page can tell by this which cluster a directory belongs to, without reading logs.
async function mark(cluster) {
  try {
    await directory?.getFileHandle(`cluster-${cluster.toString(16)}`, { create: true });
  } catch (error) {
    console.warn('kvorum: the directory could not be marked:', error);
  }
}

// The member's files: in OPFS, or in memory where the browser refuses them. In some private windows
// it refuses directories, in others only to open a file.
async function open({ cluster, member, backup, inMemory }) {
  if (inMemory) {
    openInMemory(new Error('the page has asked for that'));
    return;
  }
  try {
    const root = await navigator.storage.getDirectory();
    const top = await root.getDirectoryHandle(MEMBERS_DIR, { create: true });
    const home = await top.getDirectoryHandle(cluster, { create: true });
    directory = await home.getDirectoryHandle(member, { create: true });
  } catch (error) {
    openInMemory(error);
    return;
  }
  try {
    files = await OpfsFiles.open(directory, Boolean(backup));
  } catch (error) {
    if (!isRefusal(error)) throw error;
    if (await holdsData(directory)) throw new DataRefused(error);
    // No mark: its cluster's data will not be there.
    directory = null;
    openInMemory(error);
    return;
  }
  disk = wasm.Disk.onFiles(files);
  post({ type: 'storage', kind: 'opfs' });
}

function openInMemory(refusal) {
  disk = wasm.Disk.inMemory();
  // The message of a `TypeError` only names the method that is not there.
  const isThere = refusal.name !== 'TypeError';
  const reason = isThere ? `${refusal.name}: ${refusal.message}` : 'it offers pages no way to do so';
  post({ type: 'storage', kind: 'memory', reason });
}

// The browser refuses files that hold this member's data. Without them it would be another member.
class DataRefused extends Error {
  constructor({ name, message }) {
    super(`this browser refuses them (${name}: ${message}), and they hold its data. Nothing was `
      + 'changed. Allow this site to use its data, then restart this member');
  }
}

async function start(options) {
  host = new Host(wasm, options, tell);
  startOptions = options;
  try {
    await loaded;
    await open(options);
    if (options.backup) {
      await restore(options);
      files?.close();
      if (files) await open({ ...options, backup: undefined });
    }
  } catch (error) {
    // The files are another tab's, or the module could not be loaded: both may pass.
    const reason = `the member's files could not be opened: ${error?.message ?? error}`;
    post({ type: 'failed', reason, restart: !(error instanceof DataRefused) });
    return;
  }
  const begin = () => (options.archives ? checkArchive(options).then(run) : run());
  await startConverting(begin, () => isConverted(options)).catch(fail);
}

// A new cluster of one forms at once, so it first looks for data in its archive.
async function checkArchive(options) {
  if (options.members.length > 1 || options.joins || !wasm.isNew(options, disk)) return;
  await (await openSidecar()).checkUnused();
}

// `backup` is the history of a branch, or a `Backup` of restore.js.
async function restore(options) {
  const { backup } = options;
  if (backup instanceof Uint8Array) return wasm.restore(options, disk, backup);
  const store = new wasm.Restore(options, disk);
  for (const part of backup.parts ?? []) store.add(new Uint8Array(await part.arrayBuffer()));
  return wasm.beginLog({ ...options, token: backup.token }, disk, backup.digest ?? store.finish());
}

function run() {
  pausing = false;
  host.run(disk);
  if (startOptions.archives) archive();
}

function resume() {
  try {
    run();
  } catch (error) {
    fail(error);
  }
}

// The log is damaged, of a newer version, or another member's: trying again is no use.
function fail(error) {
  end();
  post({ type: 'failed', reason: `${error?.message ?? error}`, restart: false });
}

// Whether the files were those of an early version, and can be opened now.
async function isConverted(options) {
  if (!files) return false;
  files.close();
  const { convertedInBrowser } = await import('./convert.js');
  const converted = await convertedInBrowser(await OpfsFiles.open(directory, false), directory);
  if (converted) await open(options);
  return converted;
}

const openSidecar = async () => (await import('./folder.js')).openSidecar(startOptions.cluster);

// Archives into the folder that the user has chosen, or stops archiving if there is none.
async function archive() {
  try {
    const sidecar = await openSidecar();
    if (host.runs) host.attach(sidecar);
  } catch (error) {
    console.warn('kvorum: the archive could not be opened:', error);
  }
}

// Somebody watches the member, or plays with it. Until then it costs nothing.
function stage() {
  host.stage ??= new Stage(wasm.glance, post);
  return host.stage;
}

self.onmessage = ({ data }) => {
  switch (data.type) {
    case 'start':
      start(data);
      break;
    case 'peer':
      host.addPeer(data.port, data.name);
      break;
    case 'relay':
      host.addRelay(data.port);
      break;
    case 'client':
      host.client(data.session, data.body);
      break;
    case 'wake':
      host?.wakeSockets();
      break;
    case 'archive':
      startOptions.archives = data.on;
      if (host?.runs) archive();
      break;
    case 'stop':
    case 'pause':
      pausing = data.type === 'pause';
      host.leave();
      break;
    case 'crash':
      // Only for a member in memory: one with files crashes with its Worker.
      pausing = true;
      leftOff();
      // What waited for a frozen member would hold up its next run.
      host.thaw();
      break;
    case 'watch':
      stage().watch(data.on, data.holdsHeartbeats);
      break;
    case 'trouble':
      stage().trouble(data.faults);
      break;
    case 'freeze':
      host.freeze();
      break;
    case 'thaw':
      host.thaw();
      break;
    case 'resume':
      if (!host.runs) resume();
      break;
    default:
      console.warn('kvorum: the page said what this Worker does not know:', data.type);
  }
};
