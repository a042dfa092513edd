/**
 * Log entries and state of a shard split, in which a parent shard hands the upper end of its key range to a new child
 * shard. The formats are persisted and frozen; a change needs a new version number.
 *
 * Little-endian: version u8 (1), for an entry its kind u8, then the fields in table order. Byte strings and lists have
 * a u32 length prefix.
 */
import { ok, type GroupId, type Result } from '../../platform/base/index.ts'
import { BOUNDS, withBounds, type ShardBounds } from './shard-bounds.ts'
import { getU8 } from './reader-writer.ts'
import { bytes, count, format, group, leftOut, list, oneOf, ownBytes, record, u32, word, type Codec } from './codec.ts'

/**
 * The child shard's progress: first the next `key` of the bulk copy of newest versions, then the revision and
 * sub-revision of the next change made since the split began.
 */
export type SplitPosition =
  | { readonly type: 'key'; readonly key: Uint8Array }
  | { readonly type: 'change'; readonly main: number; readonly sub: number }

/** A key and its newest version as the parent shard stores it, which may be a tombstone. */
export type SplitPair = { readonly key: Uint8Array; readonly stored: Uint8Array }

export type SplitEntry =
  /** Starts a split at the key `at`. The parent retains all changes from now on, so that the child can catch up. */
  | { readonly type: 'begin'; readonly child: GroupId; readonly at: Uint8Array }
  /** Aborts the split, in the parent shard's log. */
  | { readonly type: 'drop'; readonly child: GroupId }
  /** The parent shard rejects requests for the moved keys from now on. */
  | { readonly type: 'give'; readonly child: GroupId }
  /** Records in the parent's log that the child shard is open. */
  | { readonly type: 'given'; readonly child: GroupId }
  /** The parent shard deletes the moved keys. */
  | { readonly type: 'discard'; readonly child: GroupId }
  /** Initialises the child shard, which rejects clients until it is open. */
  | { readonly type: 'receive' }
  /**
   * Copies key-value pairs from the parent into the child shard. A no-op unless the child's progress is exactly `from`.
   */
  | {
      readonly type: 'take'
      readonly from: SplitPosition
      readonly to: SplitPosition
      readonly pairs: readonly SplitPair[]
      /** The parent's `INDEX_RECORD`s, if it has any. */
      readonly indexes?: readonly Uint8Array[]
    }
  /**
   * Opens the child shard to clients. A no-op until it has caught up to `revision`, the parent's last with these keys.
   */
  | { readonly type: 'open'; readonly revision: number; readonly indexes?: readonly Uint8Array[] }

/** The entries of the first version of the format. */
type PlainSplitEntry = SplitEntry extends infer Entry ? (Entry extends unknown ? Omit<Entry, 'indexes'> : never) : never

/**
 * - `closed`: the parent shard rejects the moved keys, and the child shard may not be open to clients yet.
 * - `given`: the child is open. The parent keeps the moved keys for watches.
 * - `discarded`: the parent deletes the moved keys.
 */
export type HandoffPhase = 'closed' | 'given' | 'discarded'

/** A key range that a shard has handed over to a child shard. */
export type Handoff = ShardBounds & {
  readonly child: GroupId
  /** The last revision at which the parent owned the keys. */
  readonly revision: number
  readonly phase: HandoffPhase
}

/** A shard's persistent split state. */
export type ShardSplits = {
  /** The highest known child shard number, or 0. Shard numbers are never reused. */
  readonly highest: number
  /** The split in progress. `since` is the parent's revision when it started. */
  readonly running?: { readonly child: GroupId; readonly at: Uint8Array; readonly since: number }
  readonly handoffs: readonly Handoff[]
  /** How much a child shard has copied from its parent. Set only until the child is open to clients. */
  readonly receiving?: SplitPosition
}

const VERSION = 1
const POSITION = oneOf<SplitPosition>('position', {
  key: [0, { key: ownBytes }],
  change: [1, { main: count, sub: u32 }],
})

const ENTRY = format(
  'an entry of a cut',
  VERSION,
  oneOf<PlainSplitEntry>('entry of a cut', {
    begin: [1, { child: group, at: ownBytes }],
    drop: [2, { child: group }],
    give: [3, { child: group }],
    given: [4, { child: group }],
    discard: [5, { child: group }],
    receive: [6, {}],
    take: [7, { from: POSITION, to: POSITION, pairs: list(record<SplitPair>({ key: bytes, stored: bytes })) }],
    open: [8, { revision: count }],
  }),
)

/** The second version wraps an entry of the first. Only a cluster with the feature `search` has indexes in shards. */
const WITH_INDEXES_VERSION = 2
const ENTRY_WITH_INDEXES = format(
  'an entry of a split',
  WITH_INDEXES_VERSION,
  record<{ readonly entry: Uint8Array; readonly indexes: readonly Uint8Array[] }>({
    entry: bytes,
    indexes: list(bytes),
  }),
)

/** Like `leftOut`, but any flag byte other than 1 means absent instead of malformed. */
function lenientOptional<T>(codec: Codec<T>): Codec<T | undefined> {
  return { ...leftOut(codec), get: (reader) => (getU8(reader) === 1 ? codec.get(reader) : undefined) }
}

const SPLITS = format(
  'the cuts of a part',
  VERSION,
  record<ShardSplits>({
    highest: u32,
    running: lenientOptional(record({ child: group, at: ownBytes, since: count })),
    receiving: lenientOptional(POSITION),
    handoffs: list(
      withBounds<Handoff>({
        child: group,
        ...BOUNDS,
        revision: count,
        phase: word('phase of a cut', ['closed', 'given', 'discarded']),
      }),
    ),
  }),
)

export function encodeSplitEntry(entry: SplitEntry): Uint8Array {
  const indexes = ('indexes' in entry && entry.indexes) || []
  return indexes.length === 0 ? ENTRY.encode(entry) : ENTRY_WITH_INDEXES.encode({ entry: ENTRY.encode(entry), indexes })
}

export function decodeSplitEntry(encoded: Uint8Array): Result<SplitEntry> {
  if (encoded[0] !== WITH_INDEXES_VERSION) return ENTRY.decode(encoded)
  const wrapped = ENTRY_WITH_INDEXES.decode(encoded)
  if (!wrapped.ok) return wrapped
  const entry = ENTRY.decode(wrapped.value.entry)
  if (!entry.ok || (entry.value.type !== 'take' && entry.value.type !== 'open')) return entry
  return ok({ ...entry.value, indexes: wrapped.value.indexes })
}

export const encodeShardSplits = (splits: ShardSplits): Uint8Array => SPLITS.encode(splits)
export const decodeShardSplits = (encoded: Uint8Array): Result<ShardSplits> => SPLITS.decode(encoded)
