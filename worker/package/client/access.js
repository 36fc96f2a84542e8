// Parses the arguments of `connect`: the addresses of servers, the login, and the settings for
// requests.

import { LOGIN } from './known-options.js';
import { DATA, FLAG, FUNCTION, LIST, TEXT, either, optionType } from './option-types.js';
import { checkOptions } from './options.js';

/** @import { ConnectOptions } from '../index.js' */

/** @typedef {{ ca?: any, cert?: any, key?: any }} Certificates */
/** @typedef {(certificates: Certificates) => typeof fetch} Secured */

const HEADERS = optionType('an object, or Headers', (value) => Object(value) === value);
const FETCH = optionType('a function, such as (...args) => BINDING.fetch(...args)', FUNCTION.has);
export const USER_OPTIONS = { ...LOGIN, token: either(TEXT, FUNCTION), headers: HEADERS };
export const CERTIFICATE_OPTIONS = { ca: either(DATA, LIST), cert: DATA, key: DATA };
const OPTIONS = {
  ...USER_OPTIONS,
  ...CERTIFICATE_OPTIONS,
  fetch: FETCH,
  socket: FLAG,
  interactive: FLAG,
};

/**
 * Checks the options of `connect`. A number counts as no options, because `urls.map(connect)`
 * passes the index as the second argument.
 *
 * @param {ConnectOptions | number} options
 */
export const connectOptions = (options) =>
  typeof options === 'number' ? {} : checkOptions('connect', options, OPTIONS);

/**
 * @param {string | string[]} urls
 * @param {ConnectOptions} options
 * @param {Secured} [secured] creates a `fetch` with certificates, if the platform supports it
 */
export function accessTo(urls, options, secured) {
  const addresses = [urls].flat().map(parseAddress);
  const { token, headers } = options;
  if (token !== undefined && new Headers(headers).has('Authorization')) {
    throw new TypeError('give either a token or an Authorization header, not both');
  }
  return {
    servers: addresses.map(withoutLogin),
    login: loginOf(addresses, options),
    maySocket: maySocket(addresses, options),
    wantsSocket: Boolean(options.socket ?? options.interactive),
    isInteractive: options.interactive === true,
    tokenSource: typeof token === 'function' ? token : undefined,
    means: {
      token: typeof token === 'function' ? undefined : token,
      headers,
      fetch: fetchOf(addresses, options, secured),
    },
  };
}

/**
 * Whether the client may send all its calls over one WebSocket to a store. Throws if the options
 * demand a socket together with something that only HTTP supports.
 *
 * @param {URL[]} addresses
 * @param {ConnectOptions} options
 */
function maySocket(addresses, options) {
  const { interactive, socket = interactive || undefined, headers, fetch, ca, cert } = options;
  const needsHttp =
    addresses.length > 1 || headers || fetch || ca || cert || loginOf(addresses, options);
  if (socket && needsHttp)
    throw new TypeError(
      'socket needs one address, and excludes user, headers, fetch and certificates' +
        (interactive ? ': to use HTTP, add socket: false' : ''),
    );
  return Boolean(!needsHttp && (socket ?? globalThis.document) && globalThis.WebSocket);
}

/**
 * Parses a URL. It throws its own error, because that of `URL` would quote the password.
 *
 * @param {string | URL} url
 */
function parseAddress(url) {
  try {
    return new URL(url);
  } catch {
    throw new TypeError('Invalid URL: an address looks like http://127.0.0.1:2379');
  }
}

/** @param {URL} address */
function withoutLogin(address) {
  const url = new URL(address);
  url.username = '';
  url.password = '';
  return url.href;
}

/**
 * Returns the credentials from the options or the URLs. Throws if they conflict.
 *
 * @param {URL[]} addresses
 * @param {ConnectOptions} options
 */
function loginOf(addresses, { user, password }) {
  const fromUrls = addresses
    .filter((url) => url.username || url.password)
    .map((url) => ({
      user: percentDecode(url.username) || undefined,
      password: percentDecode(url.password),
    }));
  const logins = [
    ...fromUrls,
    ...(user === undefined && password === undefined ? [] : [{ user, password }]),
  ];
  const [login, ...others] = logins;
  if (others.some((other) => other.user !== login.user || other.password !== login.password)) {
    throw new TypeError('the addresses and options contain conflicting credentials');
  }
  return checkLogin(login ?? {});
}

/** @param {string} part a percent-encoded component of a URL */
function percentDecode(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    // Use the text as it is: it has a percent sign that starts no valid escape.
    return part;
  }
}

/**
 * Validates credentials. Returns undefined if there are none.
 *
 * @param {{ user?: string, password?: string }} login
 */
export function checkLogin({ user, password }) {
  if (user === undefined && password === undefined) return undefined;
  if (typeof user !== 'string') throw new TypeError('a password was given without a user');
  if (typeof password !== 'string' || password === '')
    throw new TypeError(`the password of user ${user} is missing`);
  return { user, password };
}

/**
 * @param {URL[]} addresses
 * @param {ConnectOptions} options
 * @param {Secured} [secured]
 */
function fetchOf(addresses, { fetch, ca, cert, key }, secured) {
  if (ca === undefined && cert === undefined && key === undefined) return fetch;
  if (!secured) throw new TypeError('ca, cert and key are not supported in browsers');
  if (fetch) throw new TypeError('ca, cert and key cannot be combined with a custom fetch');
  if ((cert === undefined) !== (key === undefined)) {
    throw new TypeError('cert and key must be given together');
  }
  if (addresses.some(({ protocol }) => protocol !== 'https:')) {
    throw new TypeError('ca, cert and key require https:// addresses');
  }
  for (const [name, pem] of Object.entries({ ca, cert, key })) {
    if (typeof pem === 'string' && !pem.includes('-----BEGIN')) {
      throw new TypeError(
        `${name} must be PEM data, not a path: use readFileSync(${JSON.stringify(pem)})`,
      );
    }
  }
  return secured({ ca, cert, key });
}
