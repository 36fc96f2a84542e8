// A bucket that speaks S3, and waiting for an archive.

import { spawn } from 'node:child_process';
import { once } from 'node:events';

import { need } from './env.mjs';
import { freePorts } from './server.mjs';
import { until } from './until.mjs';

/** Starts a bucket named `bucket`, until the end of the test. Returns the variables for its clients. */
export async function startBucket(stage) {
  const [port] = await freePorts(1);
  const child = spawn(need('KVORUM_BUCKET'), [port], { env: { TMPDIR: stage.dir } });
  stage.ends({ end: () => child.kill() });
  const [line] = await once(child.stdout, 'data');
  return JSON.parse(line);
}

/** Waits until the member at this URL has archived all that was written before this call. */
export function archived({ url }) {
  const now = Date.now();
  return until('the archive to be current', async () => {
    const status = await (await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })).text();
    if (Date.parse(/archived until ([^";]+)/.exec(status)?.[1]) > now) return true;
    throw new Error(status);
  });
}
