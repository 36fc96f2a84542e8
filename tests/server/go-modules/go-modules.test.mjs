// The Go modules as a release has them: `go get` in an empty project, with no kvorum on the PATH.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  chmod,
  cp,
  mkdir,
  readdir,
  readFile,
  rename,
  stat,
  truncate,
  writeFile,
} from 'node:fs/promises';
import { createServer } from 'node:http';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

import { need } from '../../lib/env.mjs';
import { pinVersions, run } from '../../lib/fixtures.mjs';
import { pageOf, writeExamples } from '../../lib/manual.mjs';
import { Project } from '../../lib/package.mjs';
import { scene } from '../../lib/scene.mjs';

const SLOW = { timeout: 1_200_000 };
const WASM_MODULE = 'kvorum.dev/wasm/kvorumtest';
const here = (path) => fileURLToPath(new URL(path, import.meta.url));

async function succeed(dir, line, env) {
  const { code, text } = await run(dir, line, env);
  assert.equal(code, 0, `${line.join(' ')}: ${text}`);
  return text;
}

/**
 * Returns a function that runs Go. Its module cache is new, because the machine's may have another
 * build of the same version. The machine's serves as the first proxy for the modules of others.
 */
async function isolatedGo({ dir }) {
  const go = need('GO');
  await succeed(here('../../../crates/kvorum/fixtures/go-wasm'), [go, 'mod', 'download']);
  const machine = JSON.parse(await succeed(dir, [go, 'env', '-json', 'GOMODCACHE', 'GOPROXY']));
  const folders = [need('KVORUM_GO_PROXY'), join(machine.GOMODCACHE, 'cache/download')];
  const proxies = machine.GOPROXY.split(/[,|]/).filter((proxy) => proxy !== 'direct');
  const env = {
    GOPROXY: [...folders.map((path) => pathToFileURL(path)), ...proxies].join(','),
    GOSUMDB: 'off',
    GOPRIVATE: 'none',
    GONOPROXY: 'none',
    GOMODCACHE: join(dir, 'modules'),
    // With -trimpath, Go's build cache has the packages from the build of etcd.
    GOFLAGS: '-modcacherw -trimpath -buildvcs=false',
    KVORUM_CACHE: join(dir, 'cache'),
    KVORUM_CLUSTERS: '',
    KVORUM: '/none',
    PATH: dirname(go),
  };
  return (cwd, words, more) => succeed(cwd, [go, ...words.split(' ')], { ...env, ...more });
}

scene(
  "the manual's examples, the table of faults and etcd's services work inside the test",
  async (stage) => {
    const [go, dir] = [await isolatedGo(stage), join(stage.dir, 'app')];
    await writeExamples(new Project(stage.dir), 'faults.md');
    await cp(here('testdata'), dir, { recursive: true });
    await cp(here('../../faults.txt'), join(dir, 'faults.txt'));
    await rename(join(stage.dir, 'app_test.go'), join(dir, 'app_test.go'));
    await mkdir(join(dir, 'suite'));
    await rename(join(stage.dir, 'main_test.go'), join(dir, 'suite/main_test.go'));
    await pinVersions(dir);
    await go(dir, 'mod edit -droprequire kvorum.dev/kvorumtest');
    await go(dir, `get ${WASM_MODULE}`);

    // The two packages are two processes, which fill the empty cache at the same time.
    const text = await go(dir, 'test -mod=mod -count=1 -parallel=8 -v ./...');
    for (const name of [
      'AKeyOutlastsTheLeader',
      'AUserKeepsToAPrefix',
      'TheSuiteHasACluster',
      'TheTableOfFaults',
    ]) {
      assert.match(text, new RegExp(`^--- PASS: Test${name}`, 'm'));
    }
    assert.match(text, /kvorumtest: faults, and.*\n.* crash m\d \(leader\)/);

    const cache = join(stage.dir, 'cache');
    const files = (await readdir(cache, { recursive: true })).filter((it) => /\w{64}/.test(it));
    assert.equal(files.length, 1, String(files));
    const [file, again] = [join(cache, files[0]), 'test -count=1 -run=AUserKeeps .'];
    const before = await stat(file);
    await go(dir, again);
    assert.equal((await stat(file)).mtimeMs, before.mtimeMs, 'the code was compiled again');
    await truncate(file, before.size >> 1);
    await chmod(dirname(file), 0o777);
    await go(dir, again);
    assert.equal(
      (await stat(file)).size,
      before.size >> 1,
      'a cache that others can write was used',
    );
    await chmod(dirname(file), 0o700);
    await go(dir, again);
  },
  SLOW,
);

scene(
  "a library's users need neither module, and the one for the program has no dependencies",
  async (stage) => {
    const go = await isolatedGo(stage);
    const [library, user] = [join(stage.dir, 'lib'), join(stage.dir, 'user')];
    const write = async (path, text) => {
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, text);
    };
    await write(join(library, 'lib.go'), 'package lib\nfunc Name() string { return "m1" }\n');
    await go(library, 'mod init example.com/lib');
    const tests = join(library, 'integration');
    await write(
      join(tests, 'lib_test.go'),
      `package integration
      import ("testing"; "example.com/lib"; "kvorum.dev/kvorumtest")
      func TestRestart(t *testing.T) { kvorumtest.Start(t).Fault("restart " + lib.Name()) }`,
    );
    const block = (await pageOf('faults.md')).match(/^mkdir -p integration.*\n([^`]*)/m)[1];
    for (const [, words] of block.matchAll(/^go (mod .*?) *(?:#.*)?$/gm)) await go(tests, words);
    await go(tests, 'mod tidy');
    await go(tests, 'vet .');
    const modules = await go(tests, 'list -m -f {{.Path}} all');
    assert.equal(modules, 'example.com/lib/integration\nexample.com/lib\nkvorum.dev/kvorumtest\n');

    await write(join(user, 'user.go'), 'package user\nimport _ "example.com/lib"\n');
    await go(user, 'mod init user');
    await go(user, 'mod edit -replace example.com/lib=../lib');
    await go(user, 'mod tidy', { GOPROXY: 'off', GOMODCACHE: join(stage.dir, 'empty') });
    assert.doesNotMatch(await readFile(join(user, 'go.mod'), 'utf8'), /kvorum/);
  },
  SLOW,
);

scene(
  "the manual's commands ask no proxy for the modules, even with a wrong path",
  async (stage) => {
    const go = need('GO');
    await succeed(here('../../../crates/kvorum/fixtures/go-wasm'), [go, 'mod', 'download']);
    const asked = [];
    const proxy = createServer((request, response) => {
      asked.push(request.url);
      response.writeHead(404).end();
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    stage.ends({ end: () => proxy.close().closeAllConnections() });
    const cache = (await succeed(stage.dir, [go, 'env', 'GOMODCACHE'])).trim();
    const env = {
      GOPROXY: `http://127.0.0.1:${proxy.address().port},${pathToFileURL(cache)}/cache/download`,
      GOSUMDB: 'off',
      GONOPROXY: 'none',
      GOMODCACHE: join(stage.dir, 'modules'),
      GOFLAGS: '-modcacherw',
      PATH: `${dirname(go)}:${process.env.PATH}`,
    };
    const [commands] = (await pageOf('faults.md')).match(/^module=.*?^go mod tidy$/ms);
    for (const module of [WASM_MODULE, 'kvorum.dev/kvorumtest']) {
      for (const typo of ['x', '']) {
        const dir = join(stage.dir, module + typo);
        await mkdir(dir, { recursive: true });
        await writeFile(join(dir, 'app_test.go'), `package app\nimport _ "${module}"\n`);
        const script = commands
          .replace(WASM_MODULE, module)
          .replace('/PATH/TO/go', need('KVORUM_GO_PROXY') + typo);
        const { code, text } = await run(dir, ['sh', '-c', `go mod init app\n${script}`], env);
        assert.equal(code, typo ? 1 : 0, text);
      }
    }
    assert.match(asked.join(), /wazero/);
    assert.doesNotMatch(asked.join(), /kvorum/);
  },
  SLOW,
);
