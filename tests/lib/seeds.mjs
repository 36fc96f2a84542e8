// The seeds of a test. Each long run sets KVORUM_TEST_SEED to a new first one.

const { KVORUM_SEED, KVORUM_TEST_SEED = 1, KVORUM_LONG } = process.env;

/** One seed, or `count` in a long form. KVORUM_SEED=N repeats a seed. */
export function seeds(count) {
  if (KVORUM_SEED) return [Number(KVORUM_SEED)];
  const length = KVORUM_LONG === '1' ? count : 1;
  return Array.from({ length }, (_, index) => Number(KVORUM_TEST_SEED) + index);
}
