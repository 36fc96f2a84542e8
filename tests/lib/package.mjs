// The npm package, installed from its tarball in an empty directory.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { need } from './env.mjs';
import { throwExecError } from './timeouts.mjs';
import { PATIENCE_MS } from './until.mjs';

const run = promisify(execFile);

export class Project {
  constructor(dir) {
    this.dir = dir;
  }

  static async create(dir) {
    const project = new Project(join(dir, 'project'));
    await mkdir(project.dir);
    await project.write('package.json', '{ "type": "module" }');
    await project.install(['--offline', need('KVORUM_PACKAGE')]);
    return project;
  }

  /** Like `create`, but without npm, which takes seconds. Nothing more can be installed. */
  static async unpack(dir) {
    const project = new Project(join(dir, 'project'));
    const target = join(project.dir, 'node_modules/kvorum');
    await mkdir(target, { recursive: true });
    await project.write('package.json', '{ "type": "module" }');
    await run('tar', ['-xzf', need('KVORUM_PACKAGE'), '-C', target, '--strip-components=1']);
    return project;
  }

  async install(packages) {
    const args = ['install', '--no-audit', '--no-fund', ...packages];
    await run(need('NPM'), args, { cwd: this.dir });
  }

  write(name, text) {
    return writeFile(join(this.dir, name), text);
  }

  /**
   * Runs a script to its end, which has to come by itself, and answers what it printed. `program` is
   * Node, or another one with the flags that it needs.
   */
  async run(script, [program, ...flags] = [process.execPath]) {
    await this.write('script.js', script);
    const options = { cwd: this.dir, timeout: 2 * PATIENCE_MS };
    const running = run(program, [...flags, 'script.js'], options);
    const { stdout, stderr } = await running.catch(throwExecError);
    assert.equal(stderr, '');
    return stdout;
  }
}
