/** What a member and its continuous backup (`ops/archive`) know of each other. */
import type { Done, GroupId, MemberId } from '../../../platform/base/index.ts'
import type { OwnerLease } from '../../../replication/replica/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import type { WriteAheadLog } from '../../../storage/wal/index.ts'
import type { Identity } from '../members/identity.ts'

/** The points at which a member waits for its archive. */
export interface ArchiveHooks {
  /** The directory is locked, and its WAL is about to be opened. */
  readonly beforeOpen: (done: Done<void>) => void
  /** Returns the WAL that all replicas use. */
  readonly tapLog: (log: WriteAheadLog) => WriteAheadLog
  /** An available space is about to change other than by its log. It calls `onMerged` once it has, or has given up. */
  readonly beforeMerge: (proceed: (onMerged: () => void) => void) => void
  /** The only member is about to add another. It calls the result once that proposal has completed. */
  readonly beforeGrowth: (deadlineMs: number, done: Done<() => void>) => void
  /** Undefined unless another server may take this one's place while it runs. */
  readonly ownerLease: OwnerLease | undefined
  /** The replicas have closed, so nothing more is applied or acknowledged. The WAL and the engine are still open. */
  readonly beforeClose: (proceed: () => void) => void
}

export type SourceReplica = { readonly group: GroupId; readonly replica: bigint }

/** What the archive reads from a member. All but `catchUp` also work after the replicas have closed. */
export interface ArchiveSource {
  readonly engine: Pick<Engine, 'appliedIndex' | 'openSnapshot'>
  readonly recovered: WriteAheadLog['recovered']
  readonly clusterKey: Uint8Array
  identity(): Identity
  /** Records in the identity whether the directory has an archive, so that a start without `backup` notices. */
  setArchived(isArchived: boolean, done: Done<void>): void
  /** The cluster's random identity in hex, once it has one. */
  storeId(): string | undefined
  /** Whether the cluster has reached the floor, and all its founders have started. Until then it may be a second one. */
  isFounded(): boolean
  /** The replicas on this server that are not being deleted. */
  replicas(): readonly SourceReplica[]
  /** The highest revision of the open replicas. */
  revision(): number
  /** Whether this server is the only member, also in the entries that it has yet to apply. */
  isAlone(): boolean
  isRemoved(member: MemberId): boolean
  isDiskFull(): boolean
  /** Applies every write that was acknowledged before the call, and calls back with the other members' addresses. */
  catchUp(deadlineMs: number, done: Done<readonly string[]>): void
}
