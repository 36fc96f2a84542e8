// The forms of requests, answers and errors in etcd's JSON API.

import { httpStatus } from '../generated/constants.js';

/** @typedef {{ code: number, text: string }} Answer etcd's JSON, or an error's code and text */

export const JSON_TYPE = { 'Content-Type': 'application/json' };

/**
 * The line of a stream for a result.
 *
 * @param {string} json
 */
export const resultLine = (json) => `{"result":${json}}\n`;

/**
 * The line of a stream for an error.
 *
 * @param {{ code: number, message: string }} error
 */
export const errorLine = ({ code, message }) => `${JSON.stringify({ error: { code, message } })}\n`;

/**
 * The line of a stream for a result or an error.
 *
 * @param {Answer} answer
 */
export const line = ({ code, text }) =>
  code === 0 ? resultLine(text) : errorLine({ code, message: text });

/**
 * The response to a call that has failed.
 *
 * @param {Answer} answer
 */
export const errorResponse = ({ code, text }) =>
  Response.json({ code, message: text }, { status: httpStatus(code) });

/**
 * Splits the body of a stream into its requests: objects that follow each other, with or without
 * anything between them.
 *
 * @param {string} text
 */
export function* values(text) {
  let [depth, start, quoted] = [0, 0, false];
  for (let at = 0; at < text.length; at += 1) {
    const sign = text[at];
    if (quoted && sign === '\\') at += 1;
    else if (sign === '"') quoted = !quoted;
    else if (!quoted && sign === '{') depth += 1;
    else if (!quoted && sign === '}') {
      depth -= 1;
      if (depth === 0) {
        yield text.slice(start, at + 1);
        start = at + 1;
      }
    }
  }
  if (text.slice(start).trim()) yield text.slice(start);
}
