// `connect`: the client of a server, or of several servers of one cluster.

import { connectOptions } from './access.js';
import { taking } from './arguments.js';
import { Client } from './client.js';
import { Users } from './users.js';

/** @import { Secured } from './access.js' */

/**
 * Creates the function `connect` for a platform.
 *
 * @param {Secured} [secured]
 */
export const connector = (secured) =>
  taking(
    'connect',
    2,
    (urls, options = {}) => new Client(new Users(urls, connectOptions(options), secured)),
  );

export const connect = /* @__PURE__ */ connector();
