// A setting that is left out, or undefined, turns no protection off.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { secondaryStorage } from '../../worker/package/adapters/better-auth.js';
import { driver } from '../../worker/package/adapters/unstorage.js';
import { sidecarOptions } from '../../worker/package/bin/flags.js';
import { overVariables, settingsOf } from '../../worker/package/cloudflare/store/options.js';
import { signToken } from '../../worker/package/cloudflare/store/tokens.js';
import { kvorum } from '../package/installed.mjs';

const KEY = 'k'.repeat(32);
const ENV = { STORE_ARCHIVE: 'r2://B/a', STORE_ARCHIVE_KEY: KEY, STORE_QUOTA_BYTES: '1000' };
const UNSET = { name: 'TypeError', message: /is undefined, as a variable is that was not set/ };

test("a class's options lie over the variables", () => {
  const allow = () => true;
  class Inherited {
    allow() {}
  }
  const settings = (own) => settingsOf(overVariables(own, ENV));
  for (const own of [
    {},
    { allow },
    { archive: undefined, quotaBytes: undefined },
    new Inherited(),
  ]) {
    const { archive, limits } = settings(own);
    assert.deepEqual([archive.url, archive.key, limits.quotaBytes], ['r2://B/a', KEY, 1000]);
  }
  const { url, key } = settings({ archive: { url: 'r2://B/own' } }).archive;
  assert.deepEqual([url, key], ['r2://B/own', KEY]);
  assert.equal(settings({ archive: false }).archive, undefined);
  for (const archive of [{ url: undefined }, { key: undefined }])
    assert.throws(() => settings({ archive }), UNSET);
  assert.throws(() => settings({ allow: undefined }), /allow is a function/);
  assert.throws(() => settings(Promise.resolve({})), /must not be async/);
});

scene('a store whose class has options is not deleted without its archive', async (stage) => {
  const main = `
    import { Store as Base, store } from 'kvorum/cloudflare';
    export class Store extends Base {
      options = (name) => (name === 'without' ? { archive: false } : { allow: () => true });
    }
    export default {
      async fetch(request, env) {
        const etcd = store(env.STORES, new URL(request.url).pathname.slice(1));
        await etcd.put('k', 'v');
        return new Response(await etcd.destroy().then(() => 'deleted', String));
      },
    };`;
  const { url } = await Stores.start(stage, { main, vars: { STORE_ARCHIVE: 'r2://MISSING/a' } });
  const destroy = async (name) => (await fetch(`${url}/${name}`)).text();
  assert.match(await destroy('with'), /archive lacks the last changes/);
  assert.equal(await destroy('without'), 'deleted');
});

scene('a directory, an archive and its key must not be undefined', async ({ dir }) => {
  const url = join(dir, 'archive');
  for (const options of [
    { dir: undefined },
    { archive: undefined },
    { archive: { url, key: undefined } },
    { dir: join(dir, 'data'), archive: { url, key: undefined } },
  ])
    await assert.rejects(kvorum.open(options), UNSET, JSON.stringify(options));
  await assert.rejects(kvorum.open({ archive: '' }), /archive is a URL or a path/);
  await assert.rejects(kvorum.open({ archive: { url: undefined } }), /the url of an archive/);
  await assert.rejects(kvorum.openStore({ dir: undefined }), /needs a directory/);
});

test('an unset invitation, or an unset cluster to follow, starts no new cluster', async () => {
  const start = async (options) => (await kvorum.open(options)).close();
  for (const name of ['join', 'follow']) {
    await assert.rejects(start({ [name]: undefined }), UNSET, name);
    await assert.rejects(start({ [name]: '' }), /and not the string ""/, name);
  }
});

scene('a prefix and the limits of a token must not be undefined', async (stage) => {
  const etcd = await kvorum.openStore({ dir: join(stage.dir, 'data') });
  stage.ends({ end: () => etcd.close() });
  for (const call of [
    () => secondaryStorage(etcd, { prefix: undefined }),
    () => driver(etcd, { prefix: undefined }),
    () => etcd.export({ prefix: undefined }),
    () => signToken(KEY, { store: 'a', access: 'write', ttl: 60, limits: undefined }),
  ])
    await assert.rejects(async () => call(), UNSET, `${call}`);
});

test('npx kvorum gives no key to an archive without a key file', () => {
  assert.equal('key' in sidecarOptions({ archive: 'dir' }).archive, false);
});

scene('a token loses no claim', async () => {
  const scope = { store: 'a', access: 'write', ttl: 60, claims: { denied: new Set([1]) } };
  await assert.rejects(signToken(KEY, scope), /JSON cannot encode the Set/);
});
