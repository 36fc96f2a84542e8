// A member on a thread of its own, in a browser.

import { batched } from '../host/batch.js';
import { member } from '../host/member.js';
import { openFiles } from './files.js';

const take = member(openFiles, batched((messages) => self.postMessage(messages)));
self.onmessage = ({ data }) => data.forEach(take);
