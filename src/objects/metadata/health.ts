/** Types for reporting the replication health of blobs. */
import type { FilesServer } from '../../protocol/wire/index.ts'

export type FilesHealth = {
  readonly servers: readonly FilesServer[]
  /** Unreachable members. */
  readonly away: ReadonlySet<bigint>
  /** Placement groups that would have no complete replica left. */
  readonly endangered: ReadonlySet<number>
  readonly missing: number
}

/** Reports blob health as if the servers in `without` were lost. Calls back with undefined if it is unknown. */
export type InspectFiles = (
  without: readonly bigint[],
  untilMs: number,
  done: (health: FilesHealth | undefined) => void,
) => void
