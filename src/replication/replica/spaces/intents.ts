/**
 * One shard's part in transactions across shards, as a pure state machine: two-phase commit, with the commit point in
 * the primary shard's log. Any step may arrive late, twice or never.
 *
 * Invariants: (1) only the primary's log decides, and once: by the entry that removes its intent; (2) an unlocked key
 * has its latest committed value; (3) an intent never moves to another shard; (4) no write to a partition key overtakes a
 * secondary's intent there, which may have committed already. Source: Sinfonia (SOSP 2007) and
 * Percolator (OSDI 2010).
 */
import { compareBytes, type GroupId, type LogIndex } from '../../../platform/base/index.ts'
import type { TxnRequest } from '../../../protocol/etcd/index.ts'
import type { EntryId, KeyInterval, LockRecord, Prepared, Resolution } from '../../../protocol/wire/index.ts'
import type { ShardSplits, StepOutcome, TxnStep } from '../../../protocol/wire/index.ts'
import { keysOfTransaction, sizeOfTxn } from '../../../protocol/wire/index.ts'
import type { Intent, Locks } from './lock-table.ts'

/** Beyond these limits of a shard, a step is a conflict. They must be equal on all replicas. */
const MAX_INTENTS = 1_024
const MAX_INTENT_BYTES = 64 * 1024 * 1024
const MAX_DECISIONS = 16_384
const MAX_HOLDS = 64

const UNBOUNDED = Uint8Array.of(0)

export type LockedShard = { readonly locks: Locks; readonly splits: ShardSplits }

export type StepContext = LockedShard & {
  /** The log entry that is being applied. */
  readonly entry: EntryId
  readonly comparesHold: (request: TxnRequest) => boolean
  readonly exists: (key: Uint8Array) => boolean
}

export type Effect =
  | { readonly type: 'add'; readonly record: LockRecord }
  | { readonly type: 'remove'; readonly index: LogIndex }
  /** Applies an intent's writes to the store, at one revision. */
  | { readonly type: 'write'; readonly request: TxnRequest }

/** The effects are to be carried out in order. */
export type StepResult = { readonly outcome: StepOutcome; readonly effects: readonly Effect[] }

const CONFLICT: StepResult = { outcome: { type: 'conflict' }, effects: [] }
const done = (effects: readonly Effect[]): StepResult => ({ outcome: { type: 'done' }, effects })
const add = (record: LockRecord): Effect => ({ type: 'add', record })
const remove = (index: LogIndex): Effect => ({ type: 'remove', index })

const isSameEntry = (a: EntryId, b: EntryId): boolean => a.shard === b.shard && a.index === b.index

export function transition(context: StepContext, step: TxnStep): StepResult {
  const { locks, entry } = context
  switch (step.type) {
    case 'begin':
      // The id comes from the log, so a repeated `begin` starts another transaction and cannot revive an aborted one.
      return lock(context, step, entry)
    case 'prepare':
    case 'preparePartitions':
      return step.txn.shard === entry.shard ? CONFLICT : lock(context, step, step.txn)
    case 'commit':
    case 'abort':
      return decide(context, step)
    case 'resolve':
      return done(resolve(context, step.resolutions))
    case 'forget':
      return done([...new Set(step.txns)].filter((index) => locks.decisions.has(index)).map(remove))
    case 'hold':
      if (locks.holds.size >= MAX_HOLDS) return CONFLICT
      return {
        outcome: { type: 'locked', id: entry, existing: [] },
        effects: [add({ type: 'hold', index: entry.index })],
      }
    case 'release':
      return done(locks.holds.has(step.hold) ? [remove(step.hold)] : [])
    default:
      return step satisfies never
  }
}

type LockStep = Extract<TxnStep, { type: 'begin' | 'prepare' | 'preparePartitions' }>

function lock(context: StepContext, step: LockStep, txn: EntryId): StepResult {
  const { entry, comparesHold, exists } = context
  const { request } = step
  // First, because the value of a locked key may be outdated.
  if (isLockBlocked(context, step)) return CONFLICT
  if (!comparesHold(request)) return { outcome: { type: 'compareFailed' }, effects: [] }
  const written = keysOfTransaction({ ...request, compare: [] })
  return {
    outcome: { type: 'locked', id: entry, existing: written.map(({ key }) => exists(key)) },
    effects: [
      add({ type: step.type === 'preparePartitions' ? 'partitionIntent' : 'intent', index: entry.index, txn, request }),
    ],
  }
}

/** Whether a `begin` or `prepare` cannot lock its keys now. */
export function isLockBlocked({ locks, splits }: LockedShard, { type, request }: LockStep): boolean {
  const keys = keysOfTransaction(request)
  if (locks.intentsOn(keys).length > 0) return true
  const writers = locks.writersIn(keysOfTransaction({ ...request, compare: [] }))
  if (type === 'preparePartitions' ? writers.length > 0 : writers.some(locksPartitions)) return true
  // A hold waits for the transactions that have begun, so it must not block their `prepare`.
  if (type === 'begin' && locks.holds.size > 0) return true
  if (type === 'begin' && locks.decisions.size >= MAX_DECISIONS) return true
  if (locks.intents.size >= MAX_INTENTS || locks.intentBytes + sizeOfTxn(request) > MAX_INTENT_BYTES) return true
  const { running } = splits
  if (running === undefined || locks.fence?.child !== running.child) return false
  return keys.some(({ key }) => compareBytes(key, running.at) >= 0)
}

/** Whether an ordinary write to these keys must wait. */
export function isWriteBlocked(locks: Locks, keys: readonly KeyInterval[]): boolean {
  return locks.holds.size > 0 || locks.intentsOn(keys).length > 0 || locks.writersIn(keys).some(locksPartitions)
}

/** A primary's intent need not: its writes take their place in the log when the transaction commits. */
const locksPartitions = ({ type }: Intent): boolean => type === 'partitionIntent'

function decide({ locks, entry }: StepContext, step: Extract<TxnStep, { type: 'commit' | 'abort' }>): StepResult {
  const { txn, votes } = step
  const intent = primaryIntent(locks, entry.shard, txn)
  if (intent === undefined) return CONFLICT
  const isCommitted = step.type === 'commit'
  const effects = finish(intent, isCommitted)
  // An abort needs no record, which only frees the secondaries sooner than their own inquiry.
  return done(
    votes.length === 0 ? effects : [...effects, add({ type: 'decision', index: txn.index, isCommitted, votes })],
  )
}

/** The intent of a transaction that is still undecided, if `shard` is its primary. */
function primaryIntent(locks: Locks, shard: GroupId, txn: EntryId): Intent | undefined {
  const intent = txn.shard === shard ? locks.intents.get(txn.index) : undefined
  return intent !== undefined && isSameEntry(intent.txn, txn) ? intent : undefined
}

function resolve({ locks, entry }: StepContext, resolutions: readonly Resolution[]): readonly Effect[] {
  const effects = new Map<LogIndex, readonly Effect[]>()
  for (const { txn, vote, isCommitted } of resolutions) {
    const isSecondary = vote.shard === entry.shard && txn.shard !== entry.shard
    const intent = isSecondary ? locks.intents.get(vote.index) : undefined
    if (intent !== undefined && isSameEntry(intent.txn, txn)) effects.set(intent.index, finish(intent, isCommitted))
  }
  return [...effects.values()].flat()
}

function finish({ index, request }: Intent, isCommitted: boolean): readonly Effect[] {
  if (!isCommitted) return [remove(index)]
  return [remove(index), { type: 'write', request: { ...request, compare: [] } }]
}

/** The primary's answer to a secondary's inquiry, after a read barrier. Undefined while the transaction is pending. */
export function resolutionOf(locks: Locks, shard: GroupId, { txn, vote }: Prepared): Resolution | undefined {
  if (txn.shard !== shard || primaryIntent(locks, shard, txn) !== undefined) return undefined
  const decision = locks.decisions.get(txn.index)
  // Presumed abort: a commit is forgotten only after all its votes are resolved.
  if (decision === undefined) return { txn, vote, isCommitted: false }
  // A repeated `prepare` has another vote. Committing it too would overwrite newer writes.
  const hasVoted = decision.votes.some((listed) => isSameEntry(listed, vote))
  return { txn, vote, isCommitted: decision.isCommitted && hasVoted }
}

/** Whether the running split must not cut over yet: an intent on the moving keys would stay behind in the parent. */
export function hasMovingIntents({ locks, splits: { running } }: LockedShard): boolean {
  return running !== undefined && locks.intentsOn([{ key: running.at, rangeEnd: UNBOUNDED }]).length > 0
}
