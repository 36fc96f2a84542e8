// A member on a thread of its own, in Node.

import { parentPort } from 'node:worker_threads';

import { batched } from '../host/batch.js';
import { NodeFiles } from './files.mjs';
import { member } from '../host/member.js';
import { openSidecar } from './sidecar.js';

const tell = batched((messages) => parentPort.postMessage(messages));
const take = member(NodeFiles.open, tell, openSidecar);
parentPort.on('message', (messages) => messages.forEach(take));
