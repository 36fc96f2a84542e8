// Chooses the data directory of `npx kvorum`. Like `kvorum server`, it starts no empty cluster
// where etcd would find data.

/// <reference types="node" />

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

const OWN = 'default.kvorum';

/**
 * Returns the directory, or throws if the default would overlook etcd's data.
 *
 * @param {{ 'data-dir'?: string, 'in-memory'?: boolean, join?: string, name?: string }} flags
 */
export function dataDir(flags) {
  const { ETCD_DATA_DIR, ETCD_NAME } = process.env;
  if (flags['data-dir'] !== undefined) return flags['data-dir'];
  const isInUse = existsSync(OWN) && readdirSync(OWN).length > 0;
  if (flags['in-memory'] || flags.join || isInUse) return OWN;
  const etcds = ETCD_DATA_DIR || `${flags.name ?? (ETCD_NAME || 'default')}.etcd`;
  if (!existsSync(join(etcds, 'member'))) return OWN;
  throw new Error(
    `${etcds} has the data of an etcd, but without --data-dir this program would start empty in ` +
      `${OWN}. Nothing was changed. To continue with that data, run \`kvorum server --data-dir ` +
      `${etcds}\`. To start empty, add --data-dir ${OWN}`,
  );
}
