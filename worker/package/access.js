// Parses the arguments of `connect`: the addresses of servers, the login, and the settings for
// requests.

import { checkOptions } from './options.js';

/** @typedef {import('./index.js').ConnectOptions} ConnectOptions */
/** @typedef {{ ca?: any, cert?: any, key?: any }} Certificates */
/** @typedef {(certificates: Certificates) => typeof fetch} Secured */

const OPTIONS = ['user', 'password', 'token', 'headers', 'fetch', 'ca', 'cert', 'key'];

/**
 * @param {string | string[]} urls
 * @param {ConnectOptions | number} given
 * @param {Secured} [secured] creates a `fetch` with certificates, on platforms that support this
 */
export function accessTo(urls, given, secured) {
  // `urls.map(connect)` passes the index as the second argument.
  const options = typeof given === 'number' ? {} : given;
  checkOptions('connect', options, OPTIONS);
  const addresses = [urls].flat().map((url) => new URL(url));
  const { token, headers } = options;
  if (token !== undefined && new Headers(headers).has('Authorization')) {
    throw new TypeError('a token is the header Authorization: give one of the two');
  }
  return {
    servers: addresses.map(withoutLogin),
    login: loginOf(addresses, options),
    means: { token, headers, fetch: fetchOf(addresses, options, secured) },
  };
}

/** @param {URL} address */
function withoutLogin(address) {
  const url = new URL(address);
  url.username = '';
  url.password = '';
  return url.href;
}

/**
 * Returns the login, which may also be in the addresses.
 *
 * @param {URL[]} addresses
 * @param {ConnectOptions} options
 */
function loginOf(addresses, { user, password }) {
  const named = addresses.filter(({ username, password: word }) => username || word)
    .map(({ username, password: word }) => ({
      user: plain(username) || undefined,
      password: plain(word),
    }));
  const logins = [...named, ...(user === undefined && password === undefined
    ? [] : [{ user, password }])];
  const [login, ...others] = logins;
  if (others.some((other) => other.user !== login.user || other.password !== login.password)) {
    throw new TypeError('a client is one user, and these addresses and options name several');
  }
  return checkLogin(login ?? {});
}

/** @param {string} part of an address, which may contain escapes */
function plain(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    // The percent sign is not part of an escape.
    return part;
  }
}

/**
 * Checks a login, which may be missing.
 *
 * @param {{ user?: string, password?: string }} login
 */
export function checkLogin({ user, password }) {
  if (user === undefined && password === undefined) return undefined;
  if (typeof user !== 'string') throw new TypeError('there is a password, and no user');
  if (typeof password !== 'string' || password === '') throw new TypeError(`the password of user ${user} is missing`);
  return { user, password };
}

/**
 * @param {URL[]} addresses
 * @param {ConnectOptions} options
 * @param {Secured} [secured]
 */
function fetchOf(addresses, { fetch, ca, cert, key }, secured) {
  if (fetch !== undefined && typeof fetch !== 'function') {
    throw new TypeError('fetch is a function: (...args) => BINDING.fetch(...args)');
  }
  if (ca === undefined && cert === undefined && key === undefined) return fetch;
  if (!secured) throw new TypeError('ca, cert and key are for Node: a browser has its own');
  if (fetch) throw new TypeError('ca, cert and key are for the fetch of Node, and not for yours');
  if ((cert === undefined) !== (key === undefined)) {
    throw new TypeError('a certificate needs its key: cert and key go together');
  }
  if (addresses.some(({ protocol }) => protocol !== 'https:')) {
    throw new TypeError('ca, cert and key are for addresses that begin with https://');
  }
  for (const [name, pem] of Object.entries({ ca, cert, key })) {
    if (typeof pem === 'string' && !pem.includes('-----BEGIN')) {
      throw new TypeError(`${name} is what is in the file, and not its name: readFileSync(${
        JSON.stringify(pem)})`);
    }
  }
  return secured({ ca, cert, key });
}
