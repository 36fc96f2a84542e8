// A program for `kvorum/cloudflare`.

import { signToken } from 'kvorum/cloudflare';
import type * as C from 'kvorum/cloudflare';
import * as before from '../fec41e93/cloudflare.mjs';

const claims = { user: 'a' };
const bytes = { key: new Uint8Array(), value: undefined, previous: undefined };
const deletion = { type: 'delete', key: 'a', value: undefined, previous: 'b', bytes } as const;
const gap = { type: 'gap', key: 'a', value: undefined, previous: undefined, revision: 1 } as const;
const allow: C.Rule = (write) => (write.type === 'put' ? write.value.trim() : write.expires);
const react: C.Reaction = async (change, { signal }) => {
  signal.throwIfAborted();
  if (change.type === 'gap') return change.revision;
  if (change.type === 'put') return change.bytes.value.length;
  return change.type satisfies 'delete';
};

export const fakes = {
  ...before.fakes,
  Claims: claims satisfies C.Claims,
  Write: { ...deletion, expires: false, access: 'write', claims } satisfies C.Write,
  Gap: gap satisfies C.Gap,
  Change: [gap, { ...deletion, revision: 1 }] satisfies C.Change[],
  Rule: allow,
  Reaction: react,
  StoreOptions: { ...before.fakes.StoreOptions, allow, on: { a: react } } satisfies C.StoreOptions,
  Checked: { ...before.fakes.Checked, readPrefix: '', claims } satisfies C.Checked,
};

export const calls = {
  ...before.calls,
  signToken: () => signToken('a', { ...fakes.Checked, ttl: 5 }) satisfies Promise<string>,
  Rule: () => allow(fakes.Write) satisfies boolean | string | undefined,
  Reaction: (signal: AbortSignal) => react(gap, { signal }),
};

export const wraps = before.wraps;
