/**
 * State shared by the Raft invariants: each server's log and disk as its Readies show them, and the cluster's leaders,
 * votes and committed entries.
 */
import type { Config, Entry, RaftMessage, Ready, Role } from '../../raft/index.ts'

/** Fingerprint of a log entry. `digest` is undefined if only the term is known. */
export type EntryFingerprint = { readonly term: number; readonly digest: number | undefined }

/**
 * Persisted Raft state. `snapshot` means a new snapshot with no entries after it; term and vote then cannot be compared
 * exactly.
 */
export type OnDisk = {
  readonly last: number
  readonly lastTerm: number
  readonly term: number
  readonly vote: bigint | undefined
  readonly snapshot?: boolean
}

/** A Ready being persisted. `steps` are the disk states a crash may leave: only its snapshot, or all of it. */
export type PendingWrite = {
  readonly number: number
  readonly messagesAfterPersist: readonly RaftMessage[]
  readonly steps: readonly OnDisk[]
  /**
   * `last` is the last log index as of this Ready. Persisting it makes the current log durable up to `covers`, which
   * truncation lowers in the meantime.
   */
  readonly last: number
  covers: number
}

export type ServerModel = {
  readonly name: string
  readonly id: bigint
  readonly log: Map<number, EntryFingerprint>
  base: number
  last: number
  /** Last index of the server's current Raft log that is durable on disk. */
  durableLast: number
  disk: OnDisk
  writing: PendingWrite[]
  role: Role
  term: number
  commit: number
  /** Last index handed to the state machine in this incarnation. */
  handed: number
  config: Config
  configIndex: number
}

export type RaftModel = {
  readonly servers: Map<bigint, ServerModel>
  /** The leader of each term. */
  readonly leaders: Map<number, bigint>
  /** The vote of each server in each term. */
  readonly votes: Map<string, bigint>
  /** Votes actually sent, as `term/voter/candidate`. A candidate may count no others. */
  readonly votesSent: Set<string>
  /** Last log index and term in each candidate's vote request, per term. */
  readonly claims: Map<string, { readonly index: number; readonly term: number }>
  /** Entries seen at each index: one per term, with the previous entry's term. */
  readonly entries: Map<number, (EntryFingerprint & { readonly before: number | undefined })[]>
  /**
   * The committed entry at each index. `inTerm` is the lowest term in which a server applied it: an upper bound on the
   * term of its commit.
   */
  readonly committed: Map<number, EntryFingerprint & { inTerm: number }>
  highestCommitted: number
}

/**
 * One Ready as the invariants see it. `server` has the role, term, commit index and configuration before it, `now`
 * those after it.
 */
export type ObservedReady = {
  readonly server: ServerModel
  readonly ready: Ready
  readonly entries: readonly { readonly entry: Entry; readonly known: EntryFingerprint }[]
  readonly now: {
    readonly role: Role
    readonly term: number
    readonly commit: number
    readonly config: Config
    readonly configIndex: number
  }
}

/** Reports a violation of the named invariant. */
export type ReportViolation = (check: string, what: string) => void

export function createRaftModel(): RaftModel {
  return {
    servers: new Map(),
    leaders: new Map(),
    votes: new Map(),
    votesSent: new Set(),
    claims: new Map(),
    entries: new Map(),
    committed: new Map(),
    highestCommitted: 0,
  }
}

export const inTerm = (term: number, id: bigint): string => `${term}/${id}`

/** Whether `has` holds for a majority of voters, in both halves of a joint configuration. */
export function isQuorum(config: Config, has: (id: bigint) => boolean): boolean {
  const half = (voters: readonly bigint[]): boolean =>
    voters.length === 0 || voters.filter(has).length > Math.floor(voters.length / 2)
  return half(config.voters) && half(config.votersOutgoing)
}
