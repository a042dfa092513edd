/** Applies the steps of snapshots and transactions across shards, and defers the writes and split steps that they block. */
import type { Failure, LogIndex, Result } from '../../../platform/base/index.ts'
import { EMPTY, err, failure, invariant, ok } from '../../../platform/base/index.ts'
import type { EngineWriter } from '../../../storage/engine/index.ts'
import { oldestPin, validateTxn, type MvccStore } from '../../../storage/mvcc/index.ts'
import { TXN_RESPONSE, type TxnRequest } from '../../../protocol/etcd/index.ts'
import type { Handoff, KeyInterval, PinStep, ShardStep, SplitEntry, StepOutcome } from '../../../protocol/wire/index.ts'
import { covers, keysOfTransaction, pinLeaseId, pinName } from '../../../protocol/wire/index.ts'
import type { ShardBounds, ShardSplits } from '../../../protocol/wire/index.ts'
import { SNAPSHOT_PIN_TTL_SECONDS, STEP_RESPONSE } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Alarms } from '../maintenance/alarms.ts'
import { operationOf, type Operation } from '../apply/operations.ts'
import type { Answer, ProposalRequest, ReplicaOptions } from '../types.ts'
import {
  hasMovingIntents,
  isLockBlocked,
  isWriteBlocked,
  transition,
  type Effect,
  type LockedShard,
} from './intents.ts'
import type { Locks, LockTable } from './lock-table.ts'
import { checkWriteInShard } from './shard-bounds.ts'
import type { WriteHolds } from './write-holds.ts'

/** The part of the applied state that these steps use. */
type ShardState = {
  readonly world: Pick<World, 'clock'>
  readonly options: Pick<ReplicaOptions, 'group'>
  readonly store: MvccStore
  readonly alarms: Alarms
  readonly bounds: ShardBounds | undefined
  readonly splits: ShardSplits
  readonly locks: LockTable
  readonly writeHolds: WriteHolds
}

const MAX_SNAPSHOTS = 256
const DONE: StepOutcome = { type: 'done' }

/** Clients of every release retry this code. */
export const KEYS_LOCKED: Failure = failure(
  'transfer-in-progress',
  'a transaction or snapshot across shards has locked the keys: if that lasts, run skein doctor',
  { isLocked: true },
)

/** Call inside the engine's `applyBatch`. */
export function applyShardStep(
  state: ShardState,
  step: ShardStep,
  index: LogIndex,
  writer: EngineWriter,
): Result<Answer> {
  const { bounds, splits, locks, store, alarms, options } = state
  if (bounds === undefined) return applyUnsharded(state, step, index)
  const operation = { type: 'crossShard', request: step } as const
  const rejection = checkWriteInShard({ bounds, splits }, operation) ?? alarms.refusal(operation)
  if (rejection !== undefined) return err(rejection)
  if (step.type === 'pin' || step.type === 'unpin') return applyPin(store, step, writer)
  // Whatever could fail must fail now, and not after the commit.
  const valid = 'request' in step ? validateTxn(step.request) : ok()
  if (!valid.ok) return valid
  for (const op of 'request' in step ? step.request.success : []) {
    const problem = store.checkPrepared(op)
    if (problem !== undefined) return err(problem)
  }
  const { outcome, effects } = transition(
    {
      locks,
      splits,
      entry: { shard: options.group, index },
      comparesHold: (request) => comparesHold(store, request, writer),
      exists: (key) => store.valueAt(key, store.revision) !== undefined,
    },
    step,
  )
  for (const effect of effects) carryOut(state, effect, writer)
  return answer(store, outcome)
}

/** No stored state changes, so it does not matter that servers before 0.8.0 reject these steps. */
function applyUnsharded({ writeHolds, store, options }: ShardState, step: ShardStep, index: LogIndex): Result<Answer> {
  if (step.type === 'hold') {
    writeHolds.add(index)
    return answer(store, { type: 'locked', id: { shard: options.group, index }, existing: [] })
  }
  if (step.type !== 'release') return err(failure('space-kind', 'this space is not a shard'))
  writeHolds.release(step.hold)
  return answer(store, DONE)
}

const answer = ({ revision }: MvccStore, outcome: StepOutcome): Result<Answer> =>
  ok({ body: STEP_RESPONSE.encode({ outcome, revision }), revision })

function runTxn(store: MvccStore, request: TxnRequest, writer: EngineWriter): Uint8Array {
  const result = store.apply({ type: 'txn', request, isPrepared: true }, writer)
  invariant(result.ok, 'intent-cannot-fail', () => (result.ok ? '' : result.error.message))
  return result.value.body
}

function comparesHold(store: MvccStore, { compare }: TxnRequest, writer: EngineWriter): boolean {
  const response = TXN_RESPONSE.decode(runTxn(store, { compare, success: [], failure: [] }, writer))
  invariant(response.ok, 'own-response-decodes')
  return response.value.succeeded
}

function carryOut({ world, bounds, locks, store }: ShardState, effect: Effect, writer: EngineWriter): void {
  switch (effect.type) {
    case 'add':
      return locks.add(effect.record, writer, world.clock.monotonicMs())
    case 'remove':
      return locks.remove(effect.index, writer)
    case 'write':
      for (const { key } of keysOfTransaction(effect.request))
        invariant(bounds !== undefined && covers(bounds, key, EMPTY), 'intent-stays-in-shard')
      return void runTxn(store, effect.request, writer)
    default:
      return effect satisfies never
  }
}

/** A pin is a lease, so it expires without its client. A renewal replaces it. */
function applyPin(store: MvccStore, step: PinStep, writer: EngineWriter): Result<Answer> {
  const id = pinLeaseId(step.pin)
  if (store.leases.has(id)) store.apply({ type: 'leaseRevoke', request: { id } }, writer)
  if (step.type === 'unpin') return answer(store, DONE)
  if (store.leases.count >= MAX_SNAPSHOTS)
    return err(failure('too-many-requests', `the space has ${MAX_SNAPSHOTS} open snapshots, which is the limit`))
  const name = pinName(step.revision === 0 ? store.revision : step.revision)
  const granted = store.apply(
    { type: 'leaseGrant', request: { id, ttl: BigInt(SNAPSHOT_PIN_TTL_SECONDS), name } },
    writer,
  )
  return granted.ok ? answer(store, DONE) : granted
}

const isUnlocked = ({ intents, holds }: Locks): boolean => intents.size === 0 && holds.size === 0

/** The error for an ordinary write while a hold or an intent blocks it, otherwise undefined. */
export function checkUnlocked(locks: Locks, operation: Operation): Failure | undefined {
  const keys = isUnlocked(locks) ? undefined : keysOfWrite(operation)
  return keys !== undefined && isWriteBlocked(locks, keys) ? KEYS_LOCKED : undefined
}

function keysOfWrite(operation: Operation): readonly KeyInterval[] | undefined {
  if (operation.type === 'put') return [{ key: operation.request.key, rangeEnd: EMPTY }]
  if (operation.type === 'deleteRange') return [operation.request]
  return operation.type === 'txn' || operation.type === 'do' ? keysOfTransaction(operation.request) : undefined
}

/**
 * Returns a test of whether the shard blocks this write, or undefined if it does not at present. It spares the log
 * entries that would be rejected.
 */
export function blockedWrite(
  shard: LockedShard,
  { kind, bytes }: Pick<ProposalRequest, 'kind' | 'bytes'>,
): { readonly step: 'begin' | 'prepare' | undefined; readonly isBlocked: () => boolean } | undefined {
  if (isUnlocked(shard.locks)) return undefined
  const decoded = operationOf({ kind, body: bytes })
  if (!decoded.ok) return undefined
  const operation = decoded.value
  const step = operation.type === 'crossShard' && 'request' in operation.request ? operation.request : undefined
  const isBlocked = (): boolean =>
    step === undefined ? checkUnlocked(shard.locks, operation) !== undefined : isLockBlocked(shard, step)
  return isBlocked() ? { step: step && (step.type === 'begin' ? 'begin' : 'prepare'), isBlocked } : undefined
}

/** Whether a snapshot may still read keys that the shard has handed off. Discarding them compacts their revisions. */
export function isHandoffPinned(
  store: Parameters<typeof oldestPin>[0],
  { revision }: Pick<Handoff, 'revision'>,
): boolean {
  const pin = oldestPin(store)
  return pin !== undefined && pin.revision <= revision
}

/** Whether a split step must have no effect yet. The split's driver repeats it. Call inside `applyBatch`. */
export function defersSplitStep(state: ShardState, step: SplitEntry, index: LogIndex, writer: EngineWriter): boolean {
  const { world, splits, locks, store } = state
  if (step.type === 'discard')
    return splits.handoffs.some((handoff) => handoff.child === step.child && isHandoffPinned(store, handoff))
  if (step.type !== 'give' && step.type !== 'drop') return false
  if (step.child !== splits.running?.child) return false
  const isDeferred = step.type === 'give' && hasMovingIntents(state)
  if (isDeferred && locks.fence === undefined)
    locks.add({ type: 'fence', index, child: step.child }, writer, world.clock.monotonicMs())
  if (!isDeferred && locks.fence !== undefined) locks.remove(locks.fence.index, writer)
  return isDeferred
}
