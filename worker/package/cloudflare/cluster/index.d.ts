// Types of the deployed scripts, for your own Worker with a cluster in it. They need
// @cloudflare/workers-types.

import { DurableObject } from 'cloudflare:workers';

/** The variables in wrangler.jsonc, which worker/cloudflare/README.md describes. */
export interface Env {
  MEMBER: DurableObjectNamespace<Member>;
  /** The names of the members, or their count. */
  MEMBERS?: string | string[] | number;
  OBJECTS?: string;
  LOCATIONS?: string;
  RELAY?: string;
  JOIN?: string;
  QUOTA_BYTES?: string | number;
  DATABASE_BYTES?: string | number;
  FOLLOW?: string;
  FOLLOW_PREFIX?: string;
  FOLLOW_USER?: string;
  ARCHIVE?: string;
  ARCHIVE_INTERVAL?: string;
  ARCHIVE_KEEP?: string;
  ARCHIVE_KEY?: string;
  ARCHIVE_RESTORE?: string;
  /** A binding whose `fetch` reaches the followed cluster, such as a client certificate. */
  FOLLOW_BINDING?: Fetcher;
  /** A secret that clients must send as `Authorization: Bearer TOKEN`. */
  TOKEN?: string;
}

/** A member of the cluster. */
export class Member extends DurableObject<Env> {
  fetch(request: Request): Promise<Response>;
  alarm(): Promise<void>;
}

/** Serves etcd's JSON API, `/health` and `/version`. */
declare const worker: { fetch(request: Request, env: Env): Promise<Response> };
export default worker;
