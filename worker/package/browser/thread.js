// A member on a thread of its own, in a browser.

import { batched } from '../host/batch.js';
import { member } from '../host/member.js';
import { openFiles } from './files.js';
import { restoreHere } from './restore.js';

const tell = batched((messages) => self.postMessage(messages));
const take = member(openFiles, tell);
self.onmessage = ({ data }) => data.forEach((message) => (
  message.type === 'restore' ? restoreHere(message).then(tell) : take(message)));
