/** Bundles the etcd and Skein clients of a live migration with a real timer and random source. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../../client/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { MigrationClusters } from '../../follow/index.ts'

export function migrationClustersOf(
  { random }: Pick<World, 'random'>,
  etcd: Client,
  skein: Client,
  onRetrying?: (reason: string) => void,
): MigrationClusters {
  const draw = (): bigint => new DataView(random.bytes(8).slice().buffer).getBigUint64(0)
  return { etcd, skein, draw, pause: async (ms) => pause(ms), ...(onRetrying && { onRetrying }) }
}
