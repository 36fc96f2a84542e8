// The paths, tokens and limits that all servers of etcd's API in JavaScript have in common.

/** The paths that answer `GET`, and need no token. */
export const PROBES = ['/health', '/version'];

/** The path of a backup in the JSON API. */
export const SNAPSHOT = /^\/v3(beta)?\/maintenance\/snapshot$/;

/** The paths of the member list, in gRPC and in the JSON API. */
export const MEMBER_LIST = /^\/(etcdserverpb\.Cluster\/MemberList|v3\w*\/cluster\/member\/list)$/;

/** The size of a request in JSON, which has room for the largest one that a member takes. */
export const REQUEST_BYTES = 4 * 1024 * 1024;

/**
 * The token in the header `Authorization`.
 *
 * @param {string | null | undefined} header
 */
export const bearerToken = (header) => header?.replace(/^Bearer /i, '');

/**
 * The token of a page's WebSocket, which cannot have headers, but names the protocols
 * `Bearer, TOKEN`.
 *
 * @param {Headers} headers
 */
export const protocolToken = (headers) =>
  headers.get('Sec-WebSocket-Protocol')?.match(/^Bearer, *([^, ]+)/)?.[1];

/** An IP address, or a name that never leaves the machine. */
const UNSPOOFABLE_HOST = /^([\d.]+|\[.*\]|(.+\.)?localhost)$/;

export const OTHER_ORIGIN = 'etcdserver: permission denied: pages of other origins need a token';

/**
 * Whether a web page of another origin has sent a request.
 *
 * @param {Request} request
 */
export const isFromOtherOrigin = ({ headers, url }) =>
  ![null, new URL(url).origin].includes(headers.get('Origin'));

/**
 * Whether a web page has sent a request to a host name without TLS. Any web site can point its own name
 * at a local server, and is then of the same origin.
 *
 * @param {Request} request
 */
function mayBeRebound({ headers, url }) {
  const { protocol, hostname } = new URL(url);
  return headers.has('Origin') && protocol === 'http:' && !UNSPOOFABLE_HOST.test(hostname);
}

/**
 * A cookie of a request. A browser adds it to the requests of pages on other ports and sibling
 * domains too, so it counts only from our own origin.
 *
 * @param {Request} request
 * @param {string} name
 */
export function ownCookie(request, name) {
  if (isFromOtherOrigin(request)) return undefined;
  return request.headers.get('Cookie')?.match(`(?:^|; *)${name}="?([^;"]+)`)?.[1];
}

/** A name of one label, or below a domain that is reserved for private networks. */
const PRIVATE_HOST = /^([^.]+|.+\.(internal|local|test|home\.arpa))\.?$/;

const PUBLIC_HOST =
  'etcdserver: permission denied: without the secret TOKEN, this cluster would be open to everybody at a public host name: set TOKEN';

/**
 * Why a Worker that has no token refuses a request, if it does.
 *
 * @param {Request} request
 */
export function refusalWithoutToken(request) {
  if (isFromOtherOrigin(request) || mayBeRebound(request)) return OTHER_ORIGIN;
  const { hostname, pathname } = new URL(request.url);
  // A Worker that calls through a service binding may name any host, and sends neither header.
  const isFromNetwork = request.headers.has('Host') || request.headers.has('CF-Connecting-IP');
  const isPrivate = UNSPOOFABLE_HOST.test(hostname) || PRIVATE_HOST.test(hostname);
  return isFromNetwork && !isPrivate && !PROBES.includes(pathname) ? PUBLIC_HOST : undefined;
}
