// A member on a thread of its own, in a browser.

import { batched } from '../host/batch.js';
import { member } from '../host/member.js';
import { openFiles } from './files.js';
import { hasPendingOperations } from './opfs.js';
import { answerRemoval } from './removal.js';
import { restoreHere } from './restore.js';

const tell = batched((messages) => self.postMessage(messages));
const take = member(openFiles, tell);

// A suspended Worker could not close a file that it is still opening, so it ends instead.
async function release(message) {
  await take(message);
  if (!hasPendingOperations()) return;
  tell({ type: 'closing' });
  queueMicrotask(() => self.close());
}

function handle(message) {
  if (message.type === 'restore') restoreHere(message).then(tell);
  else if (message.type === 'release') release(message);
  else take(message);
}

self.onmessage = ({ data }) => {
  // A removal comes alone, and all other messages in batches.
  if (data.type === 'remove') answerRemoval(data).then((answer) => self.postMessage(answer));
  else data.forEach(handle);
};
