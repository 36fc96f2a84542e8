// A program for `kvorum`.

import type * as K from 'kvorum';
import type { Point } from '../2da540c0/common.mjs';
import * as before from '../fec41e93/index.mjs';

const retry = {
  onError: (error) => [error.message, error.code, error.retryAfter?.toFixed(), error.key?.trim()],
  onRecover() {},
} satisfies K.RetryOptions;

export const fakes = {
  ...before.fakes,
  RetryOptions: retry,
  WatchOptions: { ...before.fakes.WatchOptions, ...retry } satisfies K.WatchOptions,
  LiveOptions: { ...before.fakes.LiveOptions, ...retry } satisfies K.LiveOptions,
  PresenceOptions: { ...before.fakes.PresenceOptions, ...retry } satisfies K.PresenceOptions<Point>,
  EtcdError: { ...before.fakes.EtcdError, retryAfter: 1 } satisfies K.EtcdError,
};

export const calls = before.calls;

export const wraps = before.wraps;
