/**
 * Everything that one replica remembers between two turns. The functions that use it are grouped by subject: `turn.ts`
 * runs a turn and its timer, `ready.ts` carries out what the consensus core asks for, `requests.ts` takes requests of
 * this server's clients, and `peers.ts` handles messages from the other replicas of the group.
 */
import type { MemberId, Result, Term } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Proposed, Raft, RaftInput, Role } from '../../raft/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import type { Applier } from './applying/applier.ts'
import type { CommitNotices } from './proposals/commit-notices.ts'
import type { Consistency } from './upkeep/consistency.ts'
import type { DiskStalls } from './upkeep/disk-stalls.ts'
import type { LeaseKeeper } from './leases/lease-keeper.ts'
import type { MemberChanges } from './members/member-changes.ts'
import type { ProposalRouting } from './proposals/proposal-routing.ts'
import type { Proposals } from './proposals/proposals.ts'
import type { Reads } from './reads.ts'
import type { SnapshotReceiver } from './snapshots/snapshot-receiver.ts'
import type { SnapshotSender } from './snapshots/snapshot-sender.ts'
import type { TimeNotes } from './upkeep/time-notes.ts'
import type { Transfers } from './members/transfers.ts'
import type { Writability } from './upkeep/writability.ts'
import type { ReplicaEnvironment, ReplicaOptions } from './types.ts'
import type { WaitingRequests } from './proposals/waiting.ts'

export type ReplicaState = {
  readonly world: World
  readonly options: ReplicaOptions
  readonly environment: ReplicaEnvironment
  /**
   * The consensus core. `step` gives it inputs, and once a turn it returns a Ready that says what this server has to
   * do.
   */
  readonly raft: Raft
  readonly applier: Applier

  readonly proposals: Proposals
  readonly reads: Reads
  readonly leases: LeaseKeeper
  readonly transfers: Transfers
  readonly memberChanges: MemberChanges
  /**
   * All five parts above. Leases come first: when they are closed they still ask for reads, which must not be closed
   * yet.
   */
  readonly waiting: readonly WaitingRequests[]

  readonly routing: ProposalRouting
  readonly commitNotices: CommitNotices
  readonly snapshotSender: SnapshotSender
  readonly snapshotReceiver: SnapshotReceiver
  readonly consistency: Consistency
  readonly timeNotes: TimeNotes
  readonly writability: Writability
  /**
   * They notice if the disk no longer completes writes or reads of the log. A leader with such a disk has to hand over
   * its leadership.
   */
  readonly logWrites: DiskStalls
  readonly logReads: DiskStalls

  /** Role, leader and term as the core last reported them. A difference shows that they have changed. */
  role: Role
  leader: MemberId | undefined
  term: Term
  /** When the last leader was lost. Requests wait for a new leader only for a limited time. */
  leaderlessSinceMs: number
  readonly leaderGraceMs: number

  /**
   * The level of the newest configuration in the log, as last passed to `GroupLevels.inForce`. Undefined before the
   * first time.
   */
  level: number | undefined
  isLogFull: boolean
  /** Since when the storage engine has accepted no writes. Undefined while it accepts them. */
  enginePressureSinceMs: number | undefined

  /**
   * Plans a turn (turn.ts) for the moment when all waiting inputs have been handled. Several calls before it cause only
   * one turn.
   */
  readonly schedule: () => void
  isScheduled: boolean
  timer: { readonly atMs: number; readonly handle: Timer } | undefined
  /** It ends when entries that are held back from a follower are due. */
  heldTimer: ReplicaState['timer']
  /** When requests that a member refused are sent again. */
  resumeAtMs: number | undefined
  deadlinesCheckedMs: number
  /** Called when users or roles may have changed. */
  readonly authListeners: Set<() => void>
  /** Called when the cuts of a part may have changed. */
  readonly cutListeners: Set<() => void>
  /** Called each time that a queue can hand out a job, or has another delayed one. */
  readonly jobListeners: Set<() => void>
  isClosed: boolean
}

/** Gives the core one input. Messages and writes that result from it are carried out at the end of the turn. */
export function step(replica: ReplicaState, input: RaftInput): Result<Proposed | undefined> {
  if (replica.isClosed) return ok(undefined)
  const result = replica.raft.step(input, replica.world.clock.monotonicMs())
  // A follower learns of a commit with the next append, so as a rule nothing follows from what its disk has stored.
  if (input.type !== 'persisted' || replica.isLogFull || replica.raft.hasWork()) replica.schedule()
  return result
}
