// Waiting by condition. The bounds are there so that a test that fails ends; they are wide, because
// the machine may be slow, and no test proves its point by them.

import { AssertionError } from 'node:assert';

import { timedOut } from './timeouts.mjs';

/** How long a condition may take unless the test says otherwise. */
export const PATIENCE_MS = 30_000;

const LOOK_EVERY_MS = 50;

export const sleep = (ms) => new Promise((resume) => setTimeout(resume, ms));

/**
 * Looks again and again until `look` answers something true, and answers that. Whatever `look`
 * throws counts as "not yet". After `within` it throws the error of `timedOut`, or the last error
 * if that shows a bug or a wrong value.
 */
export async function until(what, look, within = PATIENCE_MS) {
  const end = performance.now() + within;
  let last;
  do {
    try {
      last = await look();
      if (last) return last;
    } catch (error) {
      if (error instanceof WebAssembly.RuntimeError) throw error;
      last = error;
    }
    await sleep(LOOK_EVERY_MS);
  } while (performance.now() < end);
  if (isBug(last) || last instanceof AssertionError) {
    throw new Error(`waited for ${what}: ${last}`, { cause: last });
  }
  const seen = last instanceof Error ? last.message : JSON.stringify(last);
  throw timedOut(`waited ${within} ms for ${what}; last seen: ${seen}`);
}

/** Whether this is an error of code, and not the `TypeError` of a `fetch` that finds no server. */
function isBug(error) {
  return error instanceof ReferenceError || (error instanceof TypeError && !error.cause);
}
