// Creates a member's sidecar, which follows another cluster or writes an archive, from the options
// `follow` and `archive`.

/// <reference types="node" />

import { CERTIFICATE_OPTIONS, accessTo } from '../client/access.js';
import { LOGIN } from '../client/known-options.js';
import { ADDRESS, LIST, TEXT, either } from '../client/option-types.js';
import { checkOptions } from '../client/options.js';
import { ARCHIVE_OPTIONS } from '../host/open-options.js';
import { S3, unreadVariables } from '../host/s3.js';
import { Upstream } from '../host/upstream.js';
import { Directory } from './directory.js';
import { secured } from './https.js';
import { loadSidecar } from './parts.js';

/** @import { ArchiveOptions, FollowOptions, OpenOptions } from '../index.js' */

/**
 * The memory for the keys of a prefix that is followed. A wasm module has at most 4 GiB of memory.
 */
const MEMORY_BYTES = 1024 ** 3;

/**
 * Returns the sidecar, or undefined if neither option is set.
 *
 * @param {OpenOptions} options
 */
export async function openSidecar({ follow, archive }) {
  if (!follow && !archive) return undefined;
  const { Sidecar } = await loadSidecar();
  return new Sidecar(
    follow ? followOptions(typeof follow === 'string' ? { url: follow } : follow) : undefined,
    archive ? archiveOptions(typeof archive === 'string' ? { url: archive } : archive) : undefined,
    MEMORY_BYTES,
  );
}

/** @param {FollowOptions} options */
function followOptions(options) {
  const types = { ...LOGIN, ...CERTIFICATE_OPTIONS, url: either(ADDRESS, LIST), prefix: TEXT };
  const { url, prefix, ...access } = checkOptions('follow', options, types);
  const urls = [url].flat().flatMap((list) => String(list).split(','));
  if (urls.length === 0 || !urls.every((address) => URL.canParse(address))) {
    throw new TypeError('follow needs the url of the cluster, such as http://127.0.0.1:2379');
  }
  const { servers, login, means } = accessTo(urls, access, secured);
  return {
    upstream: new Upstream(servers, means.fetch),
    prefix,
    user: login && `${login.user}:${login.password}`,
    hasCertificate: access.cert !== undefined,
  };
}

/** @param {ArchiveOptions} given */
function archiveOptions(given) {
  const options = checkOptions('archive', given, ARCHIVE_OPTIONS);
  const { url, key } = options;
  const scheme = /^(\w+):\/\//.exec(url)?.[1] ?? 'file';
  // An empty path would be the working directory.
  if (typeof url !== 'string' || /^(file:\/\/)?$/.test(url) || !['s3', 'file'].includes(scheme)) {
    throw new TypeError('the url of an archive must be s3://BUCKET/PREFIX or a directory');
  }
  if (!(key === undefined || typeof key === 'string' || ArrayBuffer.isView(key))) {
    throw new TypeError('the key of an archive must be a string or a Uint8Array');
  }
  const storage =
    scheme === 's3' ? new S3(url, process.env) : new Directory(url.replace('file://', ''));
  if (scheme === 's3') for (const text of unreadVariables(process.env)) process.emitWarning(text);
  const texts = Object.entries(options).map(([name, value]) => [name, textOf(value)]);
  return {
    ...Object.fromEntries(texts),
    storage,
    key: typeof key === 'string' ? new TextEncoder().encode(key) : key,
  };
}

/**
 * Formats an option like the value of a command-line flag.
 *
 * @param {unknown} value
 */
function textOf(value) {
  if (value instanceof Date) return value.toISOString();
  return value?.toString();
}
