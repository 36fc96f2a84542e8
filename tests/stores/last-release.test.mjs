// Workers and objects of 0.6.0 beside today's, as during a deployment. The release's scripts come from
// git's history, and run on today's wasm modules.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { Peers } from '../lib/peers.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { sleep, until } from '../lib/until.mjs';

const RELEASE = '5bde41c4';
const LONG = { long: true };
const TODAY = '/node_modules/kvorum';
const RELEASED = `${TODAY}/${RELEASE}`;

async function installRelease({ project: { dir } }) {
  const run = promisify(execFile);
  const cwd = fileURLToPath(new URL('../..', import.meta.url));
  const [tar, target] = [join(dir, 'release.tar'), join(dir, RELEASED)];
  await mkdir(target);
  await run('git', ['archive', '-o', tar, `${RELEASE}:worker/package`], { cwd });
  await run('tar', ['-xf', tar, '-C', target]);
  for (const module of ['kvorum_worker', 'kvorum_sidecar', 'kvorum_tabs']) {
    const generated = join(target, 'generated', module);
    await cp(join(dir, TODAY, 'generated', `${module}.js`), `${generated}.js`);
    await cp(join(dir, TODAY, `${module}_bg.wasm`), `${generated}_bg.wasm`);
  }
}

scene(
  'a Worker and a store of different releases keep the order of a burst, and read a range',
  async (stage) => {
    const worker = await readFile(new URL('limits-worker.js', import.meta.url), 'utf8');
    const main = worker.replace(
      'const actions = {',
      `$& burst(env, name) {
        const etcd = store(env.STORES, name);
        return Promise.all([etcd.put('k', '1'), etcd.delete('k'), etcd.increment('k'), etcd.put('l', '')]);
      },
      range: async (env, name) => (await store(env.STORES, name).get('', { prefix: true })).kvs,`,
    );
    const stores = await Stores.start(stage, { main });
    await installRelease(stores);
    for (const [client, object] of [
      [TODAY, RELEASED],
      [RELEASED, TODAY],
    ]) {
      const source = `export * from '${client}/cloudflare/index.js';
        export { Store } from '${object}/cloudflare/index.js';`;
      await stores.deploy({ files: { 'kvorum/cloudflare': source } });
      assert.equal((await stores.act('burst', 'a'))[2], 1);
      const keys = (await stores.act('range', 'a')).map(({ key }) => key);
      assert.deepEqual(keys, ['k', 'l']);
      await stores.act('restoreFrom', 'b', 'a');
      await stores.client('a').destroy();
      assert.equal((await stores.client('a').get('k')).count, 0);
      assert.equal((await stores.client('b').get('k')).kvs[0].value, '1');
    }
  },
  LONG,
);

scene(
  'objects of both releases keep their idle sockets, and admit a guest',
  async (stage) => {
    const peers = await Peers.start(stage);
    await installRelease(peers.workerd);
    const source = `
      import { Member as Released } from '${RELEASED}/cloudflare/cluster/index.js';
      import { Member as Today } from '${TODAY}/cloudflare/cluster/index.js';
      export { default, invite } from '${TODAY}/cloudflare/cluster/index.js';
      let sockets = 0;
      const { accept } = WebSocket.prototype;
      WebSocket.prototype.accept = function () {
        sockets += 1;
        accept.call(this);
      };
      export class Member extends Today {
        constructor(ctx, env) {
          if (ctx.id.equals(env.MEMBER.idFromName('2'))) return new Released(ctx, env);
          super(ctx, env);
        }
      }
      export const countSockets = () => Response.json(sockets);`;
    const main = `
      import worker from 'worker.js';
      import { countSockets } from 'kvorum/cloudflare/cluster';
      export { Member } from 'worker.js';
      export default {
        fetch: (request, env) => request.headers.has('Test') ? countSockets() : worker.fetch(request, env),
      };`;
    await peers.workerd.deploy({ main, files: { 'kvorum/cloudflare/cluster': source } });
    await peers.formed();
    const ann = await peers.guest('ann');
    await until('a put', () => ann.put('k', ''));
    await sleep(3000);
    const sockets = await peers.order('count');
    await sleep(30_000);
    assert.equal(await peers.order('count'), sockets);
  },
  LONG,
);
