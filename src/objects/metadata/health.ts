/** Types for reporting the replication health of blobs. */
import type { ServerBlobStats } from '../../protocol/wire/index.ts'

export type BlobHealth = {
  readonly servers: readonly ServerBlobStats[]
  /** The ids of unreachable servers. */
  readonly away: ReadonlySet<bigint>
  /** Placement groups that would have no complete replica left if the given servers were lost. */
  readonly endangered: ReadonlySet<number>
  readonly missing: number
}

/**
 * Reports blob replication health as if the servers in `without` were lost. Calls back with undefined if the placement
 * groups cannot be read.
 */
export type InspectBlobs = (
  without: readonly bigint[],
  untilMs: number,
  done: (health: BlobHealth | undefined) => void,
) => void
