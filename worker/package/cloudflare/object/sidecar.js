// Creates a Durable Object's sidecar, which follows another cluster or writes an archive. The
// environment variables FOLLOW* and ARCHIVE* configure it.

import { S3 } from '../../host/s3.js';
import { Upstream } from '../../host/upstream.js';
import { loadSidecar } from './modules.js';
import { R2 } from './r2.js';

/**
 * The sidecar's memory for what it reads ahead or holds. Several Durable Objects may share 128 MB.
 */
const MEMORY_BYTES = 16 * 1024 * 1024;

/** @param {string} url that of an archive @param {Record<string, any>} env */
export const storageAt = (url, env) => (url.startsWith('r2') ? new R2(url, env) : new S3(url, env));

/**
 * Returns the sidecar, or undefined if neither FOLLOW nor ARCHIVE is set.
 *
 * @param {Record<string, any>} env
 * @param {number} memoryBytes an eighth of it is the size of the objects that it writes
 */
export async function openSidecar(env, memoryBytes = MEMORY_BYTES) {
  /**
   * A variable as text; wrangler.jsonc also allows numbers and booleans.
   *
   * @param {string} name
   */
  const text = (name) => String(env[name] ?? '') || undefined;
  const [urls, url, binding] = [text('FOLLOW'), text('ARCHIVE'), env.FOLLOW_BINDING];
  if (!urls && !url) return undefined;
  if (url && !/^(r2|s3):\/\//.test(url)) {
    throw new Error('ARCHIVE must be r2://BINDING/PREFIX or s3://BUCKET/PREFIX');
  }
  if (url && env.ARCHIVE_KEY === '') {
    throw new Error(
      "the archive's key is empty, as a variable is that was not set: give it a value, or leave it out to have no encryption",
    );
  }
  const follow = urls
    ? {
        upstream: new Upstream(urls.split(','), binding?.fetch.bind(binding)),
        prefix: text('FOLLOW_PREFIX'),
        user: text('FOLLOW_USER'),
        hasCertificate: Boolean(binding),
      }
    : undefined;
  const archive = url
    ? {
        storage: storageAt(url, env),
        url,
        interval: text('ARCHIVE_INTERVAL'),
        keep: text('ARCHIVE_KEEP'),
        key: text('ARCHIVE_KEY') && new TextEncoder().encode(text('ARCHIVE_KEY')),
        restore: text('ARCHIVE_RESTORE'),
        restoreUsers: text('ARCHIVE_RESTORE_USERS'),
      }
    : undefined;
  const { Sidecar } = await loadSidecar();
  return new Sidecar(follow, archive, memoryBytes);
}
