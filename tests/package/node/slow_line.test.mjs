// A hub's client writes a large value to a member that is behind a slow line.

import assert from 'node:assert/strict';

import { scene } from '../../lib/scene.mjs';
import { fill, startSlowLine } from '../../lib/slow_line.mjs';
import { until } from '../../lib/until.mjs';

scene(
  'a large put reaches a member at 400 kbit/s, and is applied once',
  async (stage) => {
    const line = await startSlowLine(stage, 50_000);
    const urls = `http://127.0.0.1:${line.port},${line.url}`;
    const hub = await stage.hub({ port: line.port, flags: ['--advertise-client-urls', urls] });
    const [member] = stage.nodes(line, ['1'], { members: ['1'] });
    await member.serves();
    await until('the hub to reach it', () => hub.etcdctl.run('put', 'k', 'x').catch(() => false));
    await fill(hub.url, 800_000, 800_000);
    const { kvs } = JSON.parse(await hub.etcdctl.run('get', 'large0', '--keys-only', '-w', 'json'));
    assert.equal(kvs[0].version, 1);
  },
  { long: true },
);
