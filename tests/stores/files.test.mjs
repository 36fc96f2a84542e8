// The files of a member in an object's SQLite, alone.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { seeds } from '../lib/seeds.mjs';
import { Workerd } from '../lib/workerd.mjs';

const SEEDS = 8;
const [FIRST] = seeds(1);

scene('files in SQLite hold what was written, and after a crash what was flushed', async (stage) => {
  const workerd = stage.ends(await Workerd.start({ KVORUM_MEMBERS: '1' }));
  await workerd.serves('1');
  for (let seed = FIRST; seed < FIRST + SEEDS; seed += 1) {
    const response = await workerd.post('/v3/kv/range', {}, { 'Test-Files': `${seed}` });
    assert.equal(await response.json(), '', `seed ${seed}`);
  }
});
