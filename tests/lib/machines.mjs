// Members of a package's wasm module in one thread, for tests that are their host and own their clock.

import { execFile } from 'node:child_process';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';

import { need } from './env.mjs';

/** Unpacks the package that a variable names. Returns the URL of a file in it, by its path. */
export async function unpack(stage, variable) {
  const dir = join(stage.dir, variable);
  await mkdir(dir);
  await promisify(execFile)('tar', ['-xzf', need(variable), '-C', dir, '--strip-components=1']);
  return (path) => pathToFileURL(join(dir, path));
}

/** An instance of one of the modules of an unpacked package, such as `kvorum_worker`. */
export async function instanceOf(file, name) {
  const { instantiate } = await import(file(`generated/${name}.js`));
  return instantiate(new WebAssembly.Module(await readFile(file(`${name}_bg.wasm`))));
}

/** A member with a disk in memory. `frames` are those that it has sent. */
export class Machine {
  answers = [];
  frames = [];
  #wantsSync = false;

  constructor(wasm, options) {
    Object.assign(this, { wasm, options, disk: wasm.Disk.inMemory() });
  }

  boot(now) {
    const ignore = () => {};
    this.member?.free();
    this.member = new this.wasm.Member(
      { cluster: 'default', ...this.options },
      this.disk,
      {
        send: (_, frame) => void this.frames.push(frame),
        answer: (_, id, code, text) => this.answers.push({ code, text }),
        wantSync: () => (this.#wantsSync = true),
        report: (report) => (this.report = report),
        formed: ignore,
        wantWork: ignore,
        closeLink: ignore,
      },
      now,
    );
  }

  step(now) {
    if (this.member.wakeAt() <= now) this.member.tick(now);
    this.member.turn(now);
    if (!this.#wantsSync) return;
    this.#wantsSync = false;
    this.member.sync(now);
    this.member.turn(now);
  }
}
