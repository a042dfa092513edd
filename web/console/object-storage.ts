/** Object storage as a row of the spaces table. Space listings omit it, so it is derived from the servers' metrics. */
import { type Scrape, singleSample } from '../../src/ops/health/index.ts'
import { DEFAULT_REPLICAS } from '../../src/platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../src/protocol/wire/index.ts'
import type { Server } from './cluster.ts'
import type { Placement } from './replica-placement.tsx'

export type ObjectStorage = {
  /** The leader of the object metadata. */
  readonly leader: bigint | undefined
  /** The replicas of the object metadata. Those that do not respond are known only if every server has one. */
  readonly replicas: Placement['replicas']
  /** The number of replicas, including those that do not respond. */
  readonly voters: number
  /** The size of one replica of all objects and their metadata. */
  readonly sizeBytes: number
  /** False if some servers' metrics are missing, so that the size may be too low. */
  readonly isMeasured: boolean
}

/** Undefined until the first bucket is created. `started` counts all servers, including those not examined. */
export function objectStorageIn(
  servers: readonly Server[],
  started: number,
  scrapes: ReadonlyMap<bigint, Scrape> | undefined,
): ObjectStorage | undefined {
  const ofMetadata = (id: bigint, metric: string): number | undefined =>
    scrapes
      ?.get(id)
      ?.get(metric)
      ?.find(({ labels }) => labels['space'] === OBJECT_METADATA_SPACE)?.value
  const hosts = servers
    .map(({ member }) => member)
    .filter(({ id }) => ofMetadata(id, 'skein_space_voters') !== undefined)
  if (hosts.length === 0) return undefined
  const voters = Math.max(...hosts.map(({ id }) => ofMetadata(id, 'skein_space_voters') ?? 0))
  const replicas = voters === servers.length ? servers.map(({ member }) => member) : hosts
  const of = (metric: string): readonly number[] =>
    [...(scrapes?.values() ?? [])].map((one) => singleSample(one, metric) ?? 0)
  const blobBytes = of('skein_files_bytes').reduce((sum, bytes) => sum + bytes, 0)
  return {
    leader: hosts.find(({ id }) => ofMetadata(id, 'skein_space_is_leader') === 1)?.id,
    replicas: replicas.map((replica) => {
      const { id: memberId, name } = replica
      return hosts.includes(replica) ? { memberId, name } : { memberId, name, isAway: true }
    }),
    voters,
    sizeBytes:
      Math.round(blobBytes / Math.min(DEFAULT_REPLICAS, started)) + Math.max(...of('skein_files_metadata_bytes')),
    isMeasured: scrapes?.size === started,
  }
}
