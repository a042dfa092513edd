/**
 * Log entries and state for live migration, in which a cluster replicates an etcd and then takes over. The formats are
 * persisted and frozen; a change needs a new version number.
 *
 * Little-endian: version u8 (1), for an entry its kind u8, then the fields in table order. Byte strings and lists have
 * a u32 length prefix.
 */
import type { Result } from '../../platform/base/index.ts'
import { bytes, count, format, i64, list, oneOf, optional, record, u64, word, type Codec } from './codec.ts'

/** The RPC that applies an etcd migration entry (`FollowEntry`) and returns the migration's state (`FollowState`). */
export const FOLLOW_PATH = '/skein.v1.Server/Follow'

/**
 * - `following`: the cluster replicates the etcd and rejects clients.
 * - `equal`: the data is verified and replication has stopped. Clients are still rejected.
 * - `open`: the cluster serves clients. This phase is final.
 * - `cancelled`: the migration was aborted, and the cluster rejects clients.
 */
export type FollowPhase = 'following' | 'equal' | 'open' | 'cancelled'

/** A key that was written at a revision, or deleted if `value` is undefined. */
export type FollowedChange = {
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
  readonly lease: bigint
}
export type FollowedRevision = { readonly main: number; readonly changes: readonly FollowedChange[] }
export type FollowedLease = { readonly id: bigint; readonly ttl: number }

export type FollowEntry =
  /** Only reads the migration state. */
  | { readonly type: 'look' }
  /**
   * Consecutive whole etcd revisions, plus lease grants and revocations. Already applied revisions are skipped. `seen`
   * is the newest etcd revision known to the migrating process, which also sends this every few seconds as a heartbeat.
   */
  | {
      readonly type: 'news'
      readonly seen: number
      readonly revisions: readonly FollowedRevision[]
      readonly granted: readonly FollowedLease[]
      readonly gone: readonly bigint[]
    }
  /**
   * The source etcd has compacted up to this revision. Compaction must be mirrored, because it affects the key-value
   * hash.
   */
  | { readonly type: 'compact'; readonly revision: number }
  | FollowStep

/**
 * A migration phase transition, valid only at `revision`. It is a compare-and-swap: `turn` is its random id, and
 * `after` must be the previous one's. Otherwise a stalled process could admit clients after etcd had been made writable
 * again.
 */
export type FollowStep = {
  readonly type: 'phase'
  readonly phase: FollowPhase
  readonly revision: number
  readonly etcd: bigint
  readonly alarm: bigint
  readonly after: bigint
  readonly turn: bigint
}

/** The persistent state of a migration from etcd. Times are in cluster time, or 0 while that is not known. */
export type FollowRecord = {
  readonly phase: FollowPhase
  /** The source etcd's cluster id, or 0n before the migration starts. */
  readonly etcd: bigint
  readonly turn: bigint
  /** The member id under which the migration may have raised an alarm on etcd to block writes. 0n if none. */
  readonly alarm: bigint
  /** When the migration's current phase began. */
  readonly sinceMs: number
  /** When the `skein follow` process last reported, and the newest etcd revision that it had seen. */
  readonly heardMs: number
  readonly seen: number
}

export type FollowState = FollowRecord & {
  readonly revision: number
  readonly compactedRevision: number
  /** The cluster time at which this state was read. */
  readonly nowMs: number
  /** The cluster's leases. Filled only in the response to a read of the migration state (`look`). */
  readonly leases: readonly FollowedLease[]
}

const VERSION = 1
const PHASE = word<FollowPhase>('phase of following', ['following', 'equal', 'open', 'cancelled'])
const LEASES = list(record<FollowedLease>({ id: i64, ttl: count }))
const STEP = { phase: PHASE, etcd: u64, turn: u64, alarm: u64 } as const
const RECORD = { ...STEP, sinceMs: count, heardMs: count, seen: count } as const

const ENTRY = format(
  'an entry of following',
  VERSION,
  oneOf<FollowEntry>('entry of following', {
    look: [0, {}],
    news: [
      1,
      {
        seen: count,
        revisions: list(
          record<FollowedRevision>({
            main: count,
            changes: list(record<FollowedChange>({ key: bytes, value: optional(bytes), lease: i64 })),
          }),
        ),
        granted: LEASES,
        gone: list(i64),
      },
    ],
    compact: [2, { revision: count }],
    phase: [3, { ...STEP, after: u64, revision: count }],
  }),
)
const FOLLOWING = format('the record of following', VERSION, record<FollowRecord>(RECORD))
/**
 * The format of the migration state. Its compacted revision is stored plus one: it is -1 before the first compaction.
 */
const STATE = format(
  'the state of following',
  VERSION,
  record<FollowState>({ ...RECORD, revision: count, compactedRevision: fromMinusOne(), nowMs: count, leases: LEASES }),
)

function fromMinusOne(): Codec<number> {
  return {
    ...count,
    put: (writer, value) => count.put(writer, value + 1),
    get: (reader) => count.get(reader) - 1,
  }
}

export const encodeFollowEntry = (entry: FollowEntry): Uint8Array => ENTRY.encode(entry)
/** Decodes an etcd migration entry, or fails with protocol-error. Keys and values are views of the input. */
export const decodeFollowEntry = (encoded: Uint8Array): Result<FollowEntry> => ENTRY.decode(encoded)
export const encodeFollowRecord = (following: FollowRecord): Uint8Array => FOLLOWING.encode(following)
export const decodeFollowRecord = (encoded: Uint8Array): Result<FollowRecord> => FOLLOWING.decode(encoded)
export const encodeFollowState = (state: FollowState): Uint8Array => STATE.encode(state)
export const decodeFollowState = (encoded: Uint8Array): Result<FollowState> => STATE.decode(encoded)
