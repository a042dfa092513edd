/**
 * `skein.v1.Shards`: the steps of snapshots and transactions that span shards (docs/internals/sharding.md). A step is
 * both the request and its log entry. The formats are persisted and frozen; a change needs a new version number.
 */
import type { Failure, GroupId, LogIndex } from '../../platform/base/index.ts'
import { excerpt, failure, latin1, text } from '../../platform/base/index.ts'
import { TXN_REQUEST, type RequestOp, type TxnRequest } from '../etcd/index.ts'
import type { Codec, Format } from './codec.ts'
import { bytes, checked, count, flag, format, group, index, list, oneOf, record, u32, u64 } from './codec.ts'
import { keysOfTransaction, partitionKeyOf, type KeyInterval } from './partition-keys.ts'
import { fault, getBytes, putBytes } from './reader-writer.ts'
import { withBounds, BOUNDS, type ShardBounds } from './shard-bounds.ts'

export const SHARD_PATHS = { step: '/skein.v1.Shards/Step', query: '/skein.v1.Shards/Query' } as const

/** The limits of one transaction or read across partition keys. */
export const CROSS_PARTITION_LIMITS = { keys: 128, partitionKeys: 16, bytes: 1_048_576 } as const
/** How long a snapshot's history pin outlasts its client. */
export const SNAPSHOT_PIN_TTL_SECONDS: number = 60
/** The deadline of a `begin` or `prepare` is this much later than its caller's, so that the client can free a late lock. */
export const LOCK_GRACE_MS: number = 1_000

/** A log entry of a shard. That of `begin` is the transaction's id, and that of a `prepare` its vote. */
export type EntryId = { readonly shard: GroupId; readonly index: LogIndex }

/** The intent that the entry `vote` has stored for a transaction. */
export type Prepared = { readonly txn: EntryId; readonly vote: EntryId }
export type Resolution = Prepared & { readonly isCommitted: boolean }

export type TxnStep =
  /** Locks the primary shard's keys, if their compares hold. */
  | { readonly type: 'begin'; readonly request: TxnRequest }
  /** The same on a secondary shard. */
  | { readonly type: 'prepare'; readonly txn: EntryId; readonly request: TxnRequest }
  /** What a server makes of `prepare` from the feature level `partitionLocks` on: it locks whole partition keys. */
  | { readonly type: 'preparePartitions'; readonly txn: EntryId; readonly request: TxnRequest }
  /** Decides the transaction, on its primary. The first of these two in the log wins. */
  | { readonly type: 'commit'; readonly txn: EntryId; readonly votes: readonly EntryId[] }
  | { readonly type: 'abort'; readonly txn: EntryId; readonly votes: readonly EntryId[] }
  /** Carries out decisions on a secondary. Only servers send it. */
  | { readonly type: 'resolve'; readonly resolutions: readonly Resolution[] }
  /** Drops the decisions that all their secondaries have carried out. Only the primary's leader proposes it. */
  | { readonly type: 'forget'; readonly txns: readonly LogIndex[] }
  /** Delays new writes, so that a snapshot finds the shard unchanged. */
  | { readonly type: 'hold' }
  | { readonly type: 'release'; readonly hold: LogIndex }

export type PinStep =
  /** Creates or renews a history pin, at the current revision if `revision` is 0. */
  | { readonly type: 'pin'; readonly pin: number; readonly revision: number }
  | { readonly type: 'unpin'; readonly pin: number }

export type ShardStep = TxnStep | PinStep

export type StepOutcome =
  /** The entry `id` has stored an intent or a hold. `existing` tells for each write whether its key exists. */
  | { readonly type: 'locked'; readonly id: EntryId; readonly existing: readonly boolean[] }
  /** The step had no effect, and the transaction may start over: its keys are locked, or it has been aborted. */
  | { readonly type: 'conflict' }
  | { readonly type: 'compareFailed' }
  | { readonly type: 'done' }

export type StepResponse = { readonly outcome: StepOutcome; readonly revision: number }

/** A linearizable read of a shard. */
export type ShardQuery =
  /** Asks for the revision of a shard that owns all these keys. */
  | { readonly type: 'status'; readonly bounds: ShardBounds }
  /** Asks whether the keys are unlocked, and were not written after `revision`. */
  | { readonly type: 'validate'; readonly keys: readonly Uint8Array[]; readonly revision: number }
  /** Asks a primary for its decisions. Only servers send it. */
  | { readonly type: 'inquire'; readonly intents: readonly Prepared[] }

export type ShardStatus = {
  readonly clusterId: bigint
  readonly revision: number
  /** Whether an intent from before the query is still unresolved, although the query has waited for it. */
  readonly hasIntents: boolean
}

const ENTRY_ID = record<EntryId>({ shard: group, index })
const VOTES = list(ENTRY_ID, 0, CROSS_PARTITION_LIMITS.partitionKeys)
const PREPARED = record<Prepared>({ txn: ENTRY_ID, vote: ENTRY_ID })
const RESOLUTIONS = list(record<Resolution>({ txn: ENTRY_ID, vote: ENTRY_ID, isCommitted: flag }))

const ANY_TXN: Codec<TxnRequest> = {
  put: (writer, request) => putBytes(writer, TXN_REQUEST.encode(request)),
  get(reader) {
    // Copied, because an intent outlives the buffer of its log entry.
    const decoded = TXN_REQUEST.decode(new Uint8Array(getBytes(reader)))
    if (!decoded.ok) fault(reader, decoded.error.message)
    return decoded.ok ? decoded.value : { compare: [], success: [], failure: [] }
  },
  leastBytes: 4,
}
const TXN = checked(ANY_TXN, (request) => checkCrossPartitionTxn(request) === undefined, 'an unsupported transaction')

export const SHARD_STEP: Format<ShardStep> = format(
  'a step across shards',
  1,
  oneOf<ShardStep>('step', {
    begin: [1, { request: TXN }],
    prepare: [2, { txn: ENTRY_ID, request: TXN }],
    commit: [3, { txn: ENTRY_ID, votes: VOTES }],
    abort: [4, { txn: ENTRY_ID, votes: VOTES }],
    resolve: [5, { resolutions: RESOLUTIONS }],
    forget: [6, { txns: list(index) }],
    hold: [7, {}],
    release: [8, { hold: index }],
    pin: [9, { pin: u32, revision: count }],
    unpin: [10, { pin: u32 }],
    preparePartitions: [11, { txn: ENTRY_ID, request: TXN }],
  }),
)

export const STEP_RESPONSE: Format<StepResponse> = format(
  'the response to a step across shards',
  1,
  record<StepResponse>({
    outcome: oneOf<StepOutcome>('outcome', {
      locked: [1, { id: ENTRY_ID, existing: list(flag) }],
      conflict: [2, {}],
      compareFailed: [3, {}],
      done: [4, {}],
    }),
    revision: count,
  }),
)

export const SHARD_QUERY: Format<ShardQuery> = format(
  'a query of a shard',
  1,
  oneOf<ShardQuery>('query', {
    status: [1, { bounds: withBounds(BOUNDS) }],
    validate: [2, { keys: list(bytes, 1, CROSS_PARTITION_LIMITS.keys), revision: count }],
    inquire: [3, { intents: list(PREPARED) }],
  }),
)

export const STATUS_RESPONSE: Format<ShardStatus> = format(
  'the status of a shard',
  1,
  record<ShardStatus>({ clusterId: u64, revision: count, hasIntents: flag }),
)
export const VALIDATE_RESPONSE: Format<boolean> = format('the validation of a read', 1, flag)
/** Omits the transactions that are still pending. */
export const INQUIRE_RESPONSE: Format<readonly Resolution[]> = format('the decisions of a shard', 1, RESOLUTIONS)

/** A shard's stored state for snapshots and transactions. `index` is the log entry that the record belongs to. */
export type LockRecord =
  /** Pending writes. It locks the written and the compared keys. */
  | { readonly type: 'intent'; readonly index: LogIndex; readonly txn: EntryId; readonly request: TxnRequest }
  /** An intent that also keeps other writes out of the partition keys that it writes. */
  | { readonly type: 'partitionIntent'; readonly index: LogIndex; readonly txn: EntryId; readonly request: TxnRequest }
  /** On the primary, the outcome of the transaction that began at `index`, until its secondaries have resolved it. */
  | {
      readonly type: 'decision'
      readonly index: LogIndex
      readonly isCommitted: boolean
      readonly votes: readonly EntryId[]
    }
  | { readonly type: 'hold'; readonly index: LogIndex }
  /** Bars new intents from the keys that move to `child`, so that its split can cut over. */
  | { readonly type: 'fence'; readonly index: LogIndex; readonly child: GroupId }

export const LOCK_RECORD: Format<LockRecord> = format(
  'a lock record',
  1,
  oneOf<LockRecord>('lock record', {
    intent: [1, { index, txn: ENTRY_ID, request: TXN }],
    decision: [2, { index, isCommitted: flag, votes: VOTES }],
    hold: [3, { index }],
    fence: [4, { index, child: group }],
    partitionIntent: [5, { index, txn: ENTRY_ID, request: TXN }],
  }),
)

/** The bytes of a transaction's keys and values. */
export function sizeOfTxn(request: TxnRequest): number {
  let sizeBytes = 0
  for (const { key } of keysOfTransaction(request)) sizeBytes += key.length
  for (const { operand } of request.compare) sizeBytes += operand?.type === 'value' ? operand.value.length : 0
  for (const op of request.success) sizeBytes += op.type === 'put' ? op.put.value.length : 0
  return sizeBytes
}

const unsupported = (what: string): Failure => failure('invalid-request', `a transaction with acrossPartitions ${what}`)

/** The error for a transaction that cannot span partition keys. The writes of any other cannot fail once it commits. */
export function checkCrossPartitionTxn(request: TxnRequest): Failure | undefined {
  if (request.failure.length > 0) return unsupported('has no else')
  if (!request.success.every(isPlainWrite))
    return unsupported('has only op.put and op.delete, without options: read with getMany before it')
  const keys = keysOfTransaction(request)
  if (keys.length === 0) return unsupported('needs at least one key')
  if (keys.some(({ rangeEnd }) => rangeEnd.length > 0)) return unsupported('takes single keys, not ranges')
  const repeated = repeatedKey(keys.slice(request.compare.length))
  if (repeated !== undefined) return unsupported(`writes the key ${excerpt(text(repeated))} twice`)
  const { keys: maxKeys, bytes: maxBytes } = CROSS_PARTITION_LIMITS
  if (request.compare.length > maxKeys)
    return unsupported(`has at most ${maxKeys} compares, not ${request.compare.length}`)
  const sizeBytes = sizeOfTxn(request)
  if (sizeBytes > maxBytes)
    return failure(
      'request-too-large',
      `a transaction with acrossPartitions has at most ${maxBytes} bytes, not ${sizeBytes}`,
    )
  return checkCrossPartitionKeys(keys.map(({ key }) => key))
}

/** The error if a call across partition keys uses too many keys or partition keys. */
export function checkCrossPartitionKeys(keys: readonly Uint8Array[]): Failure | undefined {
  const tooMany = (found: number, limit: number, what: string): Failure | undefined =>
    found > limit
      ? failure('invalid-request', `acrossPartitions allows at most ${limit} ${what}, not ${found}`)
      : undefined
  const distinctKeys = new Set(keys.map((key) => latin1(key)))
  const partitionKeys = new Set(keys.map((key) => latin1(partitionKeyOf(key))))
  return (
    tooMany(distinctKeys.size, CROSS_PARTITION_LIMITS.keys, 'keys') ??
    tooMany(partitionKeys.size, CROSS_PARTITION_LIMITS.partitionKeys, 'partition keys')
  )
}

function isPlainWrite(op: RequestOp): boolean {
  if (op.type === 'deleteRange') return !op.deleteRange.prevKv
  if (op.type !== 'put') return false
  const { lease, prevKv, ignoreValue, ignoreLease } = op.put
  return lease === 0n && !prevKv && !ignoreValue && !ignoreLease
}

function repeatedKey(keys: readonly KeyInterval[]): Uint8Array | undefined {
  const seen = new Set<string>()
  for (const { key } of keys) {
    if (seen.has(latin1(key))) return key
    seen.add(latin1(key))
  }
  return undefined
}
