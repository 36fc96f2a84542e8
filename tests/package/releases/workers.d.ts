// The part of the Workers runtime that the types of `kvorum/cloudflare` refer to.

declare module 'cloudflare:workers' {
  export class DurableObject<Env> {
    protected env: Env;
  }
}
