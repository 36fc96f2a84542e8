// A failed start, a halt and a failed restore have the kind that they were given, whatever their text.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { kindOfFileError } from '../../worker/package/client/error-kinds.js';
import { Code } from '../../worker/package/client/error.js';
import { restoreArchive } from '../../worker/package/host/archive-restore.js';
import { Cluster } from '../../worker/package/host/cluster.js';
import { startError } from '../../worker/package/host/starts.js';
import { project } from './installed.mjs';

const FULL = 'the disk is full';

test('a failed start has the code of its kind', () => {
  for (const [kind, code] of [
    ['DiskFull', Code.FailedPrecondition],
    ['NoStorage', Code.FailedPrecondition],
    ['MemberRemoved', Code.Aborted],
  ]) {
    const error = startError('reworded', kind);
    assert.deepEqual([error.kind, error.code], [kind, code]);
  }
  assert.equal(startError(FULL).kind, undefined);
});

test('calls fail with the kind for which the last member has ended', async () => {
  for (const [reason, kind, expected] of [
    ['reworded', 'DirectoryLost', { kind: 'DirectoryLost', code: Code.DataLoss }],
    ['reworded', 'DiskFull', { kind: 'DiskFull', code: Code.Aborted }],
    [FULL, undefined, { kind: 'Aborted', code: Code.Aborted }],
  ]) {
    const member = { post() {}, end() {} };
    const cluster = new Cluster({ hold: () => () => {} }, [member]);
    member.onmessage({ type: 'failed', reason, kind });
    await assert.rejects(cluster.call('/v3/kv/range', {}), expected);
    await cluster.close();
    await assert.rejects(cluster.call('/v3/kv/range', {}), { kind: 'Closed', code: Code.Aborted });
  }
});

test("a store's error keeps its kind on the way through the sidecar", async () => {
  const store = {
    add() {
      throw Object.assign(new Error('reworded'), { kind: 'DiskFull' });
    },
  };
  const sidecar = {
    async restore(_, observed) {
      try {
        observed.add(new Uint8Array());
      } catch (error) {
        throw new Error(error.message, { cause: error });
      }
    },
  };
  assert.equal(await restoreArchive(sidecar, true, store).catch(kindOfFileError), 'DiskFull');
  assert.equal(kindOfFileError(new Error(FULL)), undefined);
});

test('a member that cannot start on a full disk says so by its kind', async () => {
  const printed = await project.run(`
    import fs from 'node:fs';
    import { syncBuiltinESMExports } from 'node:module';
    const { writeSync } = fs;
    fs.writeSync = (fd, bytes, ...rest) => {
      if (fd <= 2 || typeof bytes === 'string') return writeSync(fd, bytes, ...rest);
      throw Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' });
    };
    syncBuiltinESMExports();
    const { open } = await import('kvorum');
    await open({ dir: 'full', threads: false }).catch(({ kind, code }) => console.log(kind, code));
  `);
  assert.equal(printed, `DiskFull ${Code.FailedPrecondition}\n`);
});
