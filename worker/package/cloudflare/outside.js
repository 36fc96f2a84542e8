// `kvorum/cloudflare` where no Durable Object exists, as in a framework's development server. A module
// there may export or extend `Store`, but nothing can run it.

export * from './client.js';

const NO_OBJECTS =
  'a store runs only as a Durable Object, in wrangler or workerd. If this is a bundle for a Worker, ' +
  'build it with the condition workerd';

export class Store {
  constructor() {
    throw new TypeError(NO_OBJECTS);
  }
}

export function ownStore() {
  throw new TypeError(NO_OBJECTS);
}

export function readKey() {
  throw new TypeError(NO_OBJECTS);
}
