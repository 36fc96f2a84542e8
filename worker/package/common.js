// What the package gives on every platform, beside `open`.

import { accessTo } from './client/access.js';
import { Channel } from './client/channel.js';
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
  const { servers, login, tokenSource, means, maySocket } = accessTo(urls, options, secured);
  const gateway = new Gateway(servers, means);
  const http = loggedIn(renewing(gateway, tokenSource), login);
  return new Client(maySocket ? new Channel(http, gateway, options.socket === true) : http);
}
