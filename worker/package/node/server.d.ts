import type { Cluster } from '../cluster.js';
import type { Leaderless } from '../testing/leaderless.js';

export function listen(
  cluster: Pick<Cluster, 'call' | 'stream'> & { leaderless?: Leaderless },
  address: string,
  options?: { unref?: boolean },
): Promise<{ url: string; dropConnections(): void; close(): Promise<void> }>;
