// What the package gives on every platform, beside `open`.

import { Client } from './client/client.js';
import { Users } from './client/users.js';

export { Clock } from './host/clock.js';
export { deleteDirectory, openStore, persistStorage, restoreStore } from './host/elsewhere.js';
export { leave } from './host/leave.js';
export { Code, EtcdError } from './client/error.js';
export { setUser } from './client/users.js';
export { json, number } from './client/values.js';

/**
 * The client of a server, or of several servers of one cluster. `secured` is the platform's: it makes
 * a `fetch` of certificates.
 */
export function connect(urls, options = {}, secured = undefined) {
  return new Client(new Users(urls, options, secured));
}
