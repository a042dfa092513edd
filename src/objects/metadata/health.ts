/** Types for reporting the replication health of blobs. */
import type { ServerBlobStats } from '../../protocol/wire/index.ts'

export type BlobHealth = {
  readonly servers: readonly ServerBlobStats[]
  /** Unreachable members. */
  readonly away: ReadonlySet<bigint>
  /** Placement groups that would have no complete replica left. */
  readonly endangered: ReadonlySet<number>
  readonly missing: number
}

/** Reports blob health as if the servers in `without` were lost. Calls back with undefined if it is unknown. */
export type InspectBlobs = (
  without: readonly bigint[],
  untilMs: number,
  done: (health: BlobHealth | undefined) => void,
) => void
