// A program for `kvorum/cloudflare`.

import { readKey, serveApi } from 'kvorum/cloudflare';
import type * as C from 'kvorum/cloudflare';
import * as before from '../fc59a8ba/cloudflare.mjs';

const old = before.fakes;

export const fakes = {
  ...old,
  StoreOptions: {
    ...old.StoreOptions,
    onFailure: ({ attempt, change }) => (attempt > 3 || change.expired ? 'skip' : undefined),
  } satisfies C.StoreOptions,
  Gap: { ...old.Gap, expired: undefined } satisfies C.Gap,
  ReactionFailure: {
    prefix: 'a',
    change: old.Gap,
    error: 1,
    attempt: 1,
  } satisfies C.ReactionFailure,
  ArchiveOptions: { ...old.ArchiveOptions, required: true } satisfies C.ArchiveOptions,
  Restored: { revision: 1, archiveError: 'a' } satisfies C.Restored,
  ApiOptions: { ...old.Placement, socket: { ttl: 5 } } satisfies C.ApiOptions,
  readKey: (() => undefined) satisfies typeof readKey,
};

export const calls = {
  ...before.calls,
  readKey: () => [readKey('a')?.trim(), readKey(new Uint8Array(), { bytes: true })?.byteLength],
  serveApi: (request: Request) =>
    serveApi(request, old.Stores, { secret: 'a', socket: true }) satisfies Promise<Response>,
  Restored: async (it: C.StoreClient) => [
    (await it.restoreArchive()).archiveError?.trim(),
    (await it.destroy())?.archiveError,
  ],
};

export const wraps = {
  ...before.wraps,
  readKey: (...args: Parameters<typeof readKey>) => readKey(...args),
};
