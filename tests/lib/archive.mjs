// Helpers for archive tests: start a local S3 server, and wait until an archive is up to date.

import { spawn } from 'node:child_process';
import { once } from 'node:events';

import { need } from './env.mjs';
import { freePorts } from './ports.mjs';
import { watchProcess } from './timeouts.mjs';
import { until } from './until.mjs';

/** Serves the bucket `bucket` until the test ends. Returns environment variables for clients. */
export async function startBucket(stage) {
  const [port] = await freePorts(1);
  const child = spawn(need('KVORUM_BUCKET'), [port], { env: { TMPDIR: stage.dir } });
  watchProcess('the bucket', child);
  stage.ends({ end: () => child.kill() });
  const [line] = await once(child.stdout, 'data');
  return JSON.parse(line);
}

/** Waits until the member at this URL has archived all that was written before this call. */
export function archived({ url }) {
  const now = Date.now();
  return until('the archive to be current', async () => {
    const status = await (
      await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })
    ).text();
    if (Date.parse(/archived until ([^";]+)/.exec(status)?.[1]) > now) return true;
    throw new Error(status);
  });
}
