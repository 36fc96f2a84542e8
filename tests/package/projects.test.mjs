// Tests the package with bundlers, test runners and frameworks, following docs/runtimes.md. Tests
// that install a tool from npm run only with `cargo xtask test --long package`.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import * as vite8 from 'vite';

import { FileServer } from '../lib/files.mjs';
import { Project } from '../lib/package.mjs';
import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { BUILD_MS, SAYS, follow, run, shellOf, withPackages } from './recipes.mjs';

const LONG = { long: true, timeout: BUILD_MS };

/** Opens the recipe's page with the development server of a version of Vite. */
async function develop(stage, project, vite) {
  await follow(project, 'Vite');
  const server = await vite.createServer({
    root: project.dir,
    logLevel: 'error',
    server: { host: '127.0.0.1', port: 0 },
  });
  stage.ends({ end: () => server.close() });
  await server.listen();
  const { port } = server.httpServer.address();
  const browser = await stage.browser({ url: `http://127.0.0.1:${port}` });
  // The browser's request for a favicon fails.
  stage.expects(/404/);
  const { page } = await browser.open('/');
  await until('the page to show the value', async () => (await page.innerText('pre')) === SAYS);
}

scene("Vite's development server", async (stage) => {
  await develop(stage, await Project.create(stage.dir), vite8);
});

scene('a server module keeps its store when Vite reloads it', async (stage) => {
  const project = await Project.create(stage.dir);
  await follow(project, 'Hot reloading');
  await project.write(
    'reload.mjs',
    `const { createServer } = await import('${import.meta.resolve('vite')}');
    const vite = await createServer({ server: { middlewareMode: true, ws: false }, logLevel: 'error' });
    const first = await vite.ssrLoadModule('/app/etcd.js');
    await (await first.etcd()).put('key1', 'value1');
    vite.moduleGraph.invalidateAll();
    const second = await vite.ssrLoadModule('/app/etcd.js');
    console.log(first !== second && (await (await second.etcd()).get('key1')).kvs[0].value);
    await vite.close();`,
  );
  assert.equal(await run(project, 'node reload.mjs'), `${SAYS}\n`);
});

for (const version of [5, 6, 7]) {
  scene(
    `the development server of Vite ${version}`,
    async (stage) => {
      const project = await Project.create(stage.dir);
      await withPackages(project, [`vite@${version}`]);
      const module = join(project.dir, 'node_modules/vite/dist/node/index.js');
      await develop(stage, project, await import(pathToFileURL(module)));
    },
    LONG,
  );
}

scene('CommonJS', async (stage) => {
  const project = await Project.create(stage.dir);
  await project.write('package.json', '{}');
  await follow(project, 'CommonJS');
  assert.equal(await run(project, 'node app.js'), `${SAYS}\n`);
});

scene(
  'Jest, also with jsdom and with fake timers',
  async (stage) => {
    const project = await Project.create(stage.dir);
    await withPackages(project, ['jest', 'jest-environment-jsdom']);
    await project.write('package.json', '{}');
    await follow(project, 'Jest');
    // This fails if the test fails, or if something prevents the process from ending.
    await run(project, 'jest && jest --env=jsdom');
    await project.write(
      'jest.config.js',
      'module.exports = { fakeTimers: { enableGlobally: true } };',
    );
    await run(project, 'jest');
  },
  LONG,
);

scene(
  'esbuild',
  async (stage) => {
    const project = await Project.create(stage.dir);
    await withPackages(project, ['esbuild']);
    await run(project, await follow(project, 'esbuild'));
    assert.equal(await run(project, 'cd dist; node app.js; node single.js'), `${SAYS}\n${SAYS}\n`);
  },
  LONG,
);

scene(
  'Parcel with its defaults, and each entry point for pages',
  async (stage) => {
    const project = await Project.create(stage.dir);
    // Parcel does not start with the newest @lezer/lr.
    await withPackages(project, ['parcel@2.16', '@lezer/lr@1.4.2', 'react', 'vue']);
    const entries =
      'client testing react vue svelte better-auth rate-limit unstorage cloudflare/client';
    const imports = entries
      .split(' ')
      .map((name, n) => `import * as entry${n} from 'kvorum/${name}'; self.e${n} = entry${n};`);
    await project.write(
      'app.js',
      `${imports.join('\n')}
      import { openStore } from 'kvorum';
      openStore({ dir: 'data' }).then(async (etcd) => {
        await etcd.put('key1', 'value1');
        await new Response(await etcd.backup()).blob();
        await (await e1.cluster()).client.put('a', '1');
        document.querySelector('pre').textContent = (await etcd.get('key1')).kvs[0].value;
      });`,
    );
    await project.write('index.html', '<pre></pre><script type="module" src="./app.js"></script>');
    await run(project, 'parcel build index.html --no-autoinstall && touch dist/favicon.ico');
    const files = stage.ends(await FileServer.start(join(project.dir, 'dist')));
    const { page } = await (await stage.browser(files)).open('/');
    await until('the page to show the value', async () => (await page.innerText('pre')) === SAYS);
  },
  LONG,
);

scene(
  'Next.js, built and in development',
  async (stage) => {
    const project = await Project.create(stage.dir);
    await withPackages(project, ['next', 'react', 'react-dom']);
    await follow(project, 'Next.js');
    await run(project, 'next build');
    for (const [index, command] of ['start', 'dev'].entries()) {
      const [port] = await freePorts(1);
      const args = ['node_modules/next/dist/bin/next', command, '-H', '127.0.0.1', '-p', port];
      const options = { ...shellOf(project), detached: true, stdio: 'ignore' };
      if (command === 'start') options.env.ETCD_DIR = 'data';
      const server = spawn(process.execPath, args, options);
      const isRunning = () => server.exitCode === null && server.signalCode === null;
      const end = () => isRunning() && process.kill(-server.pid, 'SIGKILL');
      stage.ends({ end });
      const answer = await until('Next.js to answer', async () => {
        assert.ok(isRunning(), 'Next.js has exited');
        return (await fetch(`http://127.0.0.1:${port}/visits`)).json();
      });
      // The count continues in the second run, which opens the same data directory.
      assert.deepEqual(answer, { visits: index + 1 });
      end();
      await once(server, 'exit');
    }
  },
  LONG,
);

for (const version of ['20.0', '22', '24']) {
  scene(
    `Node ${version}, with import and with require`,
    async (stage) => {
      const project = await Project.create(stage.dir);
      const { platform, arch } = process;
      await withPackages(project, [`node-${platform}-${arch}@${version}`]);
      const node = [
        join(project.dir, `node_modules/node-${platform}-${arch}/bin/node`),
        '--no-warnings',
      ];
      const lines = `
      for (const options of [{}, { dir: 'data', members: 3 }]) {
        const etcd = await open(options);
        await etcd.put('key1', 'value1');
        await etcd.close();
      }
      console.log('closed');
    `;
      assert.equal(await project.run(`import { open } from 'kvorum'; ${lines}`, node), 'closed\n');
      await project.write('package.json', '{}');
      const script = `const { open } = require('kvorum'); (async () => { ${lines} })();`;
      assert.equal(await project.run(script, node), 'closed\n');
    },
    LONG,
  );
}
