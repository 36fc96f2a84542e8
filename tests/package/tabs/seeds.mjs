// Plays simulated lives, and prints how their operations have ended: node seeds.mjs FIRST COUNT.
// This is a program of its own, because Node's test runner makes promises several times slower.

import { setMaxListeners } from 'node:events';

import { Life } from './lives.mjs';
import { Simulation } from './simulation.mjs';

const [first, count] = process.argv.slice(2).map(Number);
const outcomes = {};
setMaxListeners(0);
if (count > 1) Error.stackTraceLimit = 0;
for (let seed = first; seed < first + count; seed += 1) {
  const life = new Life(new Simulation(seed));
  await life.play(seed, 20);
  for (const { error, hasEnded } of life.operations) {
    const outcome = error?.message ?? (hasEnded ? 'succeeded' : 'unloaded');
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  }
}
console.log(outcomes);
