// Functions that read a page, for every browser driver that can `evaluate` a function in it.

import { until } from '../browser/lib/until.mjs';

/** The element with the state of the first steps. */
export const STEPS = '.first-steps [role=status]';

/** Waits until the text of an element matches. */
export function says(page, selector, words, within) {
  const text = (of) => document.querySelector(of)?.textContent ?? '';
  return until(`${selector} to say ${words}`, async () => {
    const said = await page.evaluate(text, selector);
    if (!words.test(said)) throw new Error(said.slice(0, 2000));
    return true;
  }, within);
}

/** Waits until a member leads, and returns its name. */
export function leads(page, within) {
  const leader = () => document.querySelector('[data-member][data-role=leader]')?.dataset.member;
  return until('a leader', () => page.evaluate(leader), within);
}
