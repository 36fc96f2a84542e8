// Keeps the process alive while calls wait for their answers.

import { holdProcess, nextTurn } from '../client/time.js';

let holders = 0;
/** @type {(() => void) | undefined} */
let release;
let isReviewDue = false;

/**
 * Like `holdProcess`, but lets go only in the next turn of the event loop. So calls that follow each
 * other share one timer.
 */
export function holdBetweenCalls() {
  holders += 1;
  release ??= holdProcess();
  return letGo;
}

function letGo() {
  holders -= 1;
  if (holders > 0 || isReviewDue) return;
  isReviewDue = true;
  nextTurn(() => {
    isReviewDue = false;
    if (holders > 0) return;
    release?.();
    release = undefined;
  });
}
