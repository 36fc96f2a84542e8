// What the package gives on every platform, beside `open`.

import { accessTo } from './client/access.js';
import { Client } from './client/client.js';
import { Gateway } from './client/gateway.js';
import { loggedIn, renewing } from './client/login.js';

export { Clock } from './host/clock.js';
export { deleteDirectory, openStore, persistStorage } from './host/elsewhere.js';
export { Code, EtcdError } from './client/error.js';
export { json, number } from './client/values.js';

/**
 * The client of a server, or of several servers of one cluster. `secured` is the platform's: it makes
 * a `fetch` of certificates.
 */
export function connect(urls, options = {}, secured = undefined) {
  const { servers, login, tokenSource, means } = accessTo(urls, options, secured);
  return new Client(loggedIn(renewing(new Gateway(servers, means), tokenSource), login));
}
