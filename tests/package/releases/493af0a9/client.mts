// A program for `kvorum/client` and `kvorum/cloudflare/client`.

import type * as K from 'kvorum';
import * as client from 'kvorum/client';
import * as before from '../fc59a8ba/client.mjs';

const values: Pick<typeof K, 'Code' | 'EtcdError' | 'connect' | 'json' | 'number'> = client;

export const fakes = { ...before.fakes, ...values };

export const calls = {
  ...before.calls,
  connect: () => client.connect('a', { socket: true }) satisfies client.ExtendedClient,
};
