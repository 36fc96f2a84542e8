// No call into the module works for long, however much there is to do.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';

import { load } from '../../lib/load.mjs';
import { scene } from '../../lib/scene.mjs';
import { until } from '../../lib/until.mjs';

const MEMBERS = ['1', '2', '3'];

/**
 * What one call may work. Most stay below 50 ms; what a shared processor takes away looks like work,
 * too, and a call that does all of something large at once takes a second.
 */
const CALL_MS = 250;
const TRIES = 3;

/**
 * In place of the clock: how long this thread has run. So it is not counted when another process
 * has the processor, or the disk. Where there is no such file, all threads are counted.
 */
const CLOCK = `
import { readFileSync } from 'node:fs';

function worked() {
  try {
    return Number(readFileSync('/proc/thread-self/schedstat', 'utf8').split(' ')[0]) / 1e6;
  } catch {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }
}
`;

scene('no call into the module works for long under load', async (stage) => {
  const site = await stage.site({
    'host.js': (text) => CLOCK + text
      .replace('const begun = performance.now();', 'const begun = worked();')
      .replace('const ms = performance.now() - begun;', 'const ms = worked() - begun;'),
  });
  const hub = await stage.hub({ site });
  const members = stage.nodes(hub, MEMBERS, { site });
  const tries = [];
  do {
    for (const member of members) if (!member.child) member.start();
    await Promise.all(members.map((member) => member.serves()));
    const [other, , away] = members;
    await away.kill();
    const store = stores(away);
    console.log(`# ${await load(stage, hub, { keys: 100_000, mib: 60, sideBySide: 50 })}`);
    // The log does not reach back to where it was: it is given a snapshot.
    away.start();
    await until('the member that was away to have all', () => {
      const [has, all] = [away, other].map((member) => member.last('report')?.report.revision);
      return has >= all;
    }, 60_000);
    assert.notDeepEqual(stores(away), store, 'a snapshot is a new file');
    tries.push(await longest(members));
  } while (tries.at(-1) >= CALL_MS && tries.length < TRIES);
  assert.ok(tries.at(-1) > 0 && tries.at(-1) < CALL_MS, `calls worked for ${tries} ms`);
}, { timeout: 400_000, long: true });

/** The files of a member's store. */
function stores(member) {
  return readdirSync(member.dir).filter((name) => name.startsWith('store-'));
}

/** Ends members, and answers how long the longest call of any worked. */
async function longest(members) {
  const all = [];
  for (const member of members) {
    assert.equal(await member.stop(), 0);
    const { ms, call } = member.last('longest');
    console.log(`# member ${member.name}: the longest call was ${call}, ${ms.toFixed(1)} ms`);
    all.push(ms);
  }
  return Math.max(...all);
}
