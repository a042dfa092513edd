/**
 * Applies write requests to the MVCC store of one space. A large request runs in time slices, and `StoreState` holds
 * its progress between turns.
 */
import {
  EMPTY,
  err,
  failure,
  invariant,
  labChecksEnabled,
  ok,
  type Failure,
  type Result,
} from '../../platform/base/index.ts'
import type {
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from '../../protocol/etcd/index.ts'
import { LEASE_GRANT_RESPONSE } from '../../protocol/etcd/index.ts'
import type {
  ClockNote,
  FollowEntry,
  GuardCommand,
  IndexCommand,
  LeaseCheckpoints,
  LeaseExpiry,
  PartialExpiry,
} from '../../protocol/wire/index.ts'
import { describePin, leaseName } from '../../protocol/wire/index.ts'
import { readCompaction, writeCompaction, type CompactionState } from './compaction.ts'
import { applyMirroredRevision } from './etcd-mirror.ts'
import { oldestPin } from './history-pins.ts'
import { applyIndexCommand } from './indexes/index-commands.ts'
import type { SegmentLimits } from './index-segments/limits.ts'
import { isConstrained } from './indexes/unique-values.ts'
import type { LeaseChange, StoredLeases } from './leases.ts'
import { MAX_PAIRS_PER_WRITE } from './limits.ts'
import { beforeHistoryMs, writtenMs, type RevisionMetadata } from './revision-metadata.ts'
import { revisionCompacted, revisionInFuture } from './revision-errors.ts'
import type { CacheBudget } from './columns/cache-budget.ts'
import { CHANGE_STEPS, type Slice, type Work } from './time-slice.ts'
import type { IndexedQueue } from './queue/index.ts'
import {
  checkQueuePut,
  countLostAttempt,
  dropQueue,
  etcdQueueOps,
  queueOps,
  queuesToControl,
  queueToIndex,
  unpackBatchesOf,
} from './queue/index.ts'
import { checkLease, runTransaction } from './transaction.ts'
import type { StoreContext } from './rollback.ts'
import { Write, type WrittenChange } from './write.ts'
import type { SupersededBytes } from './superseded-bytes.ts'

/** A validated request that changes the store. */
export type MvccOperation =
  | { readonly type: 'put'; readonly request: PutRequest }
  | { readonly type: 'deleteRange'; readonly request: DeleteRangeRequest }
  /** `isPrepared`: it is a part of a transaction across shards that has committed, so no constraint may reject it. */
  | {
      readonly type: 'txn'
      readonly request: TxnRequest
      /** A batch of a tenant's deletion: proposed by the leader, and so not authorized. */
      readonly isAutomatic?: true
      readonly isPrepared?: boolean
    }
  /**
   * A transaction that may contain Skein's queue operations. `timeMs` is the cluster time, or 0 if not yet known.
   * Without `withBatches`, as in the logs of older releases, packed jobs are ordinary keys. Only with
   * `withFlowControl` can it turn on a queue's flow control, only with `withJobOrder` its wide ranks, and only
   * with `withPacking` its counts and automatic packing.
   */
  | {
      readonly type: 'do'
      readonly request: TxnRequest
      readonly timeMs: number
      readonly withBatches?: boolean
      readonly withFlowControl?: boolean
      readonly withJobOrder?: boolean
      readonly withPacking?: boolean
      /** Whether a compare's `count` decides. */
      readonly withCounts?: boolean
      /** Whether a job that has metadata only for its nonce may be prefetched. */
      readonly withNonces?: boolean
      /** Whether the queue that it indexes rejects foreign keys, and has delayed and grouped segments, from now on. */
      readonly withGuard?: boolean
      /** Whether the leader has proposed it by itself, so that it has no user. */
      readonly isAutomatic?: boolean
    }
  | {
      readonly type: 'compact'
      readonly request: CompactionRequest
      readonly isAutomatic?: boolean
      readonly reason?: string | undefined
    }
  | { readonly type: 'dropQueue'; readonly request: { readonly name: Uint8Array } }
  | { readonly type: 'index'; readonly request: IndexCommand | GuardCommand }
  | { readonly type: 'leaseGrant'; readonly request: LeaseGrantRequest }
  | { readonly type: 'leaseRevoke'; readonly request: LeaseRevokeRequest }
  /** Revokes expired leases. The caller must have checked that the entry's term is that of the proposing leader. */
  | { readonly type: 'leaseExpiry'; readonly request: LeaseExpiry | PartialExpiry }
  | { readonly type: 'leaseCheckpoints'; readonly request: LeaseCheckpoints }
  /** Records which revision is current at `timeMs`, the cluster time (0 if not yet known). */
  | { readonly type: 'clock'; readonly request: ClockNote; readonly timeMs: number }
  /** Changes mirrored from the upstream etcd that this cluster follows. */
  | { readonly type: 'followed'; readonly request: MirroredChanges }

type MirroredChanges = Extract<FollowEntry, { type: 'news' }>

/** An encoded response without its header, and the store's revision after the request. */
export type ApplyResponse = { readonly body: Uint8Array; readonly revision: number }

export type StoreOptions = {
  /**
   * Whether a restore from backup is in progress (loading.ts). The store then opens at revision 1, which hides the
   * loaded keys.
   */
  readonly isLoading?: boolean
  /** Called inside `apply`, in order, with the changes of each write that creates a revision. */
  readonly onWritten?: (changes: readonly WrittenChange[]) => void
  /** Called from inside `apply` with each change of a lease. */
  readonly onLease?: (change: LeaseChange) => void
  /** Called instead of `onWritten` after a write that spanned several time slices; read its changes from the store. */
  readonly onManyWritten?: () => void
  /** Called inside `apply` whenever an indexed queue gains an unclaimed or delayed job. */
  readonly onJob?: () => void
  /** Called inside `apply` whenever a secondary index needs the leader's steps. */
  readonly onIndexWork?: () => void
  /** Whether a user has permission for only some keys under a queue's prefix. It must be replicated state. */
  readonly hasNarrowUser?: (prefix: Uint8Array) => boolean
  /** The memory of each read cache. It may differ between replicas. */
  readonly cacheBytes?: number | undefined
  /** Shared by the spaces of a server. Without it, queries of tables read records. */
  readonly tableCacheBudget?: CacheBudget | undefined
  /** Replaces MAX_PAIRS_PER_WRITE in tests. It must be equal on all replicas, or their states differ. */
  readonly maxPairsPerWrite?: number
  /** Overrides `MAX_INDEXED` in tests. Must be equal on all replicas. */
  readonly maxIndexed?: number
  /** Test override: maximum key-value pairs per batch that a shard split transfers. */
  readonly maxPairsPerTransfer?: number
  /** Test override: the sizes of the segments of indexes. */
  readonly segmentLimits?: SegmentLimits
}

/** Everything that the store of a space keeps in memory. The keys themselves are in the engine. */
export type StoreState = StoreContext & {
  readonly options: StoreOptions
  readonly leases: StoredLeases
  readonly notes: RevisionMetadata
  revision: number
  compactedRevision: number
  /** Progress of removing compacted versions. */
  compaction: CompactionState
  /** Number of live keys; undefined if the store was created by an older version that did not count them. */
  keyCount: number | undefined
  addedBytes: number
  readonly supersededBytes: SupersededBytes
  changeCount: number
  /** Revision of an incomplete write found when the store was opened. Cleared once it is rolled back. */
  leftover: number | undefined
  /** Work budget and engine writer of the current turn. Set on every apply. */
  slice: Slice | undefined
  /** The write in progress, if it spans several time slices. */
  running: { readonly type: MvccOperation['type']; readonly work: Work<Result<ApplyResponse>> } | undefined
}

/**
 * Applies one time slice of a write request. Returns undefined if unfinished; the next call must then pass the same
 * operation.
 */
export function applySlice(
  state: StoreState,
  operation: MvccOperation,
  slice: Slice,
): Result<ApplyResponse> | undefined {
  invariant(state.leftover === undefined, 'leftovers-taken-back')
  state.slice = slice
  const result = advance(state, operation)
  state.queues.saveCounts(slice.writer)
  return result
}

function advance(state: StoreState, operation: MvccOperation): Result<ApplyResponse> | undefined {
  if (state.running === undefined) {
    const started = start(state, operation)
    if ('ok' in started) return started
    state.running = { type: operation.type, work: started }
  }
  const { type, work } = state.running
  invariant(type === operation.type, 'same-operation-again', () => `${operation.type}, not ${type}`)
  const step = work.next()
  if (step.done !== true) return undefined
  state.running = undefined
  return step.value
}

/** Starts a write request. Returns its result at once, or a generator if it may need several time slices. */
function start(state: StoreState, operation: MvccOperation): Result<ApplyResponse> | Work<Result<ApplyResponse>> {
  switch (operation.type) {
    case 'put':
      return (isConstrained(state.indexes, operation.request.key) ? putConstrained : put)(state, operation.request)
    case 'deleteRange':
      return deleteRange(state, operation.request)
    case 'txn':
      return (operation.isAutomatic === true ? deleteTenantBatch : runEtcdTxn)(state, operation)
    case 'do':
      return runQueueTxn(state, operation)
    case 'compact':
      return (operation.isAutomatic === true ? compactUnlessPinned : compact)(state, operation.request.revision)
    case 'dropQueue':
      return change(state, function* (write) {
        yield* dropQueue(write, state.queues, operation.request.name)
        return ok(EMPTY)
      })
    case 'index':
      return changeIndex(state, operation.request)
    case 'leaseGrant':
      return grant(state, operation.request)
    case 'leaseRevoke':
      return revoke(state, operation.request.id)
    case 'leaseExpiry':
      return expire(state, operation.request)
    case 'leaseCheckpoints':
      return checkpoint(state, operation.request)
    case 'clock':
      state.notes.noteTime(state.revision, operation.timeMs, sliceOf(state).writer)
      return ok({ body: EMPTY, revision: state.revision })
    case 'followed':
      return applyMirrored(state, operation.request)
    default:
      return operation satisfies never
  }
}

function begin(state: StoreState): Write {
  const { revision, options } = state
  return new Write(state, () => sliceOf(state), revision, options.maxPairsPerWrite ?? MAX_PAIRS_PER_WRITE, true)
}

function sliceOf({ slice }: StoreState): Slice {
  return slice as Slice
}

/** Publishes a completed write: advances the revision and notifies listeners. */
function finish(state: StoreState, write: Write): void {
  write.finish()
  state.indexes.onWriteCompleted(sliceOf(state).writer)
  state.queues.packing.saveClaims(sliceOf(state).writer)
  if (write.revision === state.revision) return
  invariant(
    write.revision === state.revision + 1,
    'revisions-consecutive',
    () => `${write.revision}, ${state.revision}`,
  )
  state.revision = write.revision
  state.notes.made(state.revision, sliceOf(state))
  state.addedBytes += write.addedBytes
  state.supersededBytes.add(state.revision, write.supersededBytes)
  state.changeCount += write.next.sub
  if (state.keyCount !== undefined) state.keyCount += write.keysAdded
  if (write.changes === undefined) state.options.onManyWritten?.()
  else state.options.onWritten?.(write.changes)
}

const checkPut = ({ leases, queues }: StoreState, write: Write, request: PutRequest): Failure | undefined =>
  checkLease(request, leases) ?? checkQueuePut(queues, write, request) ?? write.tableChecks()?.put(request)

function deleteRange(state: StoreState, request: DeleteRangeRequest): Work<Result<ApplyResponse>> {
  return change(state, function* (write) {
    const problem = write.tableChecks()?.deletion(request)
    return problem === undefined ? yield* write.deleteRange(request) : err(problem)
  })
}

function put(state: StoreState, request: PutRequest): Result<ApplyResponse> {
  const write = begin(state)
  const problem = checkPut(state, write, request)
  if (problem !== undefined) return err(problem)
  const body = write.put(request)
  if (!body.ok) return body
  finish(state, write)
  return ok({ body: body.value, revision: state.revision })
}

function putConstrained(state: StoreState, request: PutRequest): Work<Result<ApplyResponse>> {
  return change(state, function* (write) {
    const problem = checkPut(state, write, request)
    const body = problem === undefined ? write.put(request) : err(problem)
    const violation = body.ok ? yield* write.checkUnique([request]) : undefined
    return violation === undefined ? body : err(violation)
  })
}

function runEtcdTxn(
  state: StoreState,
  { request, isPrepared = false }: Extract<MvccOperation, { type: 'txn' }>,
): Work<Result<ApplyResponse>> {
  const rules = {
    ...etcdQueueOps(state.queues),
    checksUnique: !isPrepared && state.indexes.hasUnique,
    checksTables: !isPrepared,
  }
  return change(state, (write) => runTransaction(write, request, state, state.leases, rules))
}

function* deleteTenantBatch(
  state: StoreState,
  operation: Extract<MvccOperation, { type: 'txn' }>,
): Work<Result<ApplyResponse>> {
  state.indexes.legacy.isDeletingTenant = true
  const result = yield* runEtcdTxn(state, operation)
  state.indexes.legacy.isDeletingTenant = false
  return result
}

function* change(state: StoreState, make: (write: Write) => Work<Result<Uint8Array>>): Work<Result<ApplyResponse>> {
  const write = begin(state)
  const body = yield* make(write)
  if (!body.ok) {
    yield* write.undo()
    return body
  }
  finish(state, write)
  return ok({ body: body.value, revision: state.revision })
}

function* changeIndex(state: StoreState, command: IndexCommand | GuardCommand): Work<Result<ApplyResponse>> {
  const changed =
    command.type === 'guard'
      ? state.tableGuards.apply(command.guard, sliceOf(state).writer)
      : yield* applyIndexCommand(state, command, () => sliceOf(state))
  return changed.ok ? ok({ body: EMPTY, revision: state.revision }) : changed
}

function* runQueueTxn(
  state: StoreState,
  {
    request,
    timeMs,
    withBatches = false,
    withFlowControl = false,
    withJobOrder = false,
    withPacking = false,
    withCounts = false,
    withNonces = false,
    withGuard = false,
  }: Extract<MvccOperation, { type: 'do' }>,
): Work<Result<ApplyResponse>> {
  const { leases, queues } = state
  // Grant the leases that dequeue (`take`) operations ask for. If the transaction then fails, they simply expire.
  for (const op of request.success) {
    if (op.type !== 'take' || op.take.ttl === 0 || leases.has(op.take.lease)) continue
    const granted = grant(state, { id: op.take.lease, ttl: BigInt(op.take.ttl) })
    if (!granted.ok) return granted
  }
  // Before the transaction, so that a replay after a crash sees the same index as the first run did.
  if (withFlowControl) for (const queue of queuesToControl(request)) queues.control(sliceOf(state).writer, queue)
  const timeOf = (revision: number): number | undefined => writtenMs(state.notes, state, revision, timeMs)
  const command = { timeMs, withBatches, withFlowControl, withJobOrder, withPacking, withNonces, timeOf }
  const name = queueToIndex(request, timeMs)
  const refusal = name && (yield* queues.prepare(name, state, () => sliceOf(state), { ...command, withGuard }))
  if (refusal !== undefined) return err(refusal)
  const ops = queueOps({
    queues,
    ...command,
    beforeHistoryMs: (revision) => beforeHistoryMs(state.notes, state, revision),
  })
  const rules = { ...ops, withCounts, checksUnique: state.indexes.hasUnique, checksTables: true }
  return yield* change(state, (write) => runTransaction(write, request, state, leases, rules))
}

function grant(state: StoreState, { id, ttl, name = '' }: LeaseGrantRequest): Result<ApplyResponse> {
  const granted = state.leases.grant({ id, ttl: Number(ttl), holder: name }, sliceOf(state).writer)
  if (!granted.ok) return granted
  state.options.onLease?.({ type: 'granted', lease: granted.value })
  return ok({ body: LEASE_GRANT_RESPONSE.encode({ id, ttl: granted.value.ttl, error: '' }), revision: state.revision })
}

/** Deletes the keys of a lease and then the lease itself. If it has more than `keyLimit`, it stays with the rest. */
function* revoke(
  state: StoreState,
  id: bigint,
  keyLimit: number = Number.POSITIVE_INFINITY,
): Work<Result<ApplyResponse>> {
  const { leases, queues } = state
  if (!leases.has(id)) return err(failure('lease-not-found', `there is no lease ${id}`, { etcd: 'ErrLeaseNotFound' }))
  const write = begin(state)
  let last: Uint8Array | undefined
  const claims: Uint8Array[] = []
  const worked: IndexedQueue[] = []
  let keysLeft = keyLimit
  while (keysLeft > 0) {
    const keys: Uint8Array[] = []
    const maxKeys = Math.min(keysLeft, Math.max(1, Math.ceil(sliceOf(state).left / CHANGE_STEPS)))
    const mayBeMore = leases.visitKeys(id, last, maxKeys, (key) => keys.push(key))
    const deleted = write.deleteKeys(keys)
    keysLeft -= deleted
    for (const key of keys.slice(0, deleted)) {
      if (queues.claimedBy(key).length > 0) claims.push(key)
      const queue = queues.workedBy(key, id)
      if (queue !== undefined) worked.push(queue)
    }
    if (deleted === keys.length && !mayBeMore) break
    last = keys[deleted - 1]
    yield* write.pause()
  }
  // Only after all deletions: time slices end at different keys on each replica, and must not affect the sub revisions.
  for (const claim of claims) {
    countLostAttempt(write, queues, claim)
    if (sliceOf(state).left <= 0) yield* write.pause()
  }
  for (const queue of worked)
    while (unpackBatchesOf({ write, queues, queue }, leaseName(id)) > 0)
      if (sliceOf(state).left <= 0) yield* write.pause()
  finish(state, write)
  if (keysLeft === 0 && hasKeys(leases, id)) return ok({ body: EMPTY, revision: state.revision })
  // A key that stays attached would never expire.
  if (labChecksEnabled()) invariant(!hasKeys(leases, id), 'revoked-lease-has-no-keys', `${id}`)
  leases.remove(id, sliceOf(state).writer)
  state.options.onLease?.({ type: 'revoked', id })
  return ok({ body: EMPTY, revision: state.revision })
}

function hasKeys(leases: StoredLeases, id: bigint): boolean {
  let isFound = false
  leases.visitKeys(id, undefined, 1, () => (isFound = true))
  return isFound
}

function* expire(state: StoreState, expiry: LeaseExpiry | PartialExpiry): Work<Result<ApplyResponse>> {
  const { ids, maxKeys } = 'ids' in expiry ? { ids: expiry.ids, maxKeys: undefined } : { ...expiry, ids: [expiry.id] }
  for (const id of ids) {
    if (sliceOf(state).left <= 0) yield
    // A missing lease is not an error: it was revoked meanwhile, or this expiry is being replayed.
    yield* revoke(state, id, maxKeys)
  }
  return ok({ body: EMPTY, revision: state.revision })
}

/** Applies changes from the upstream etcd. Skips revisions already applied: the mirroring may have restarted. */
function* applyMirrored(state: StoreState, { revisions, granted, gone }: MirroredChanges): Work<Result<ApplyResponse>> {
  const { leases } = state
  for (const { id, ttl } of granted) {
    const problem = leases.has(id) ? undefined : grant(state, { id, ttl: BigInt(ttl) })
    if (problem?.ok === false) return problem
  }
  for (const revision of revisions) {
    if (revision.main <= state.revision) continue
    if (revision.main !== state.revision + 1)
      return err(
        failure(
          'invalid-request',
          `cannot apply the changes: revision ${revision.main} does not follow ${state.revision}`,
        ),
      )
    const applied = yield* change(state, (write) => applyMirroredRevision(write, revision, () => sliceOf(state).left))
    if (!applied.ok) return applied
  }
  for (const id of gone) {
    if (!leases.has(id)) continue
    // Remove only the lease record: the upstream etcd's deletions of its keys arrive as ordinary changes.
    leases.remove(id, sliceOf(state).writer)
    state.options.onLease?.({ type: 'revoked', id })
  }
  return ok({ body: EMPTY, revision: state.revision })
}

function checkpoint(state: StoreState, { checkpoints }: LeaseCheckpoints): Result<ApplyResponse> {
  for (const { id, remaining } of checkpoints)
    if (state.leases.checkpoint(id, remaining, sliceOf(state).writer))
      state.options.onLease?.({ type: 'checkpointed', id, remaining })
  return ok({ body: EMPTY, revision: state.revision })
}

/** The proposer checks the pins too, but one may have entered the log since. */
function compactUnlessPinned(state: StoreState, requested: number): Result<ApplyResponse> {
  const pin = oldestPin(state)
  if (pin !== undefined && pin.revision < requested) return err(failure('contended', describePin(pin)))
  return compact(state, requested)
}

function compact(state: StoreState, requested: number): Result<ApplyResponse> {
  const { reader, space, compaction, compactedRevision } = state
  if (requested <= compactedRevision) return err(revisionCompacted(requested, compactedRevision))
  if (requested > state.revision) return err(revisionInFuture(requested, state.revision))
  state.compaction = { ...compaction, compacted: requested }
  state.compactedRevision = requested
  // Keep the garbage collection progress stored in the engine, which may lag the one in memory: versions deleted since
  // then may still be on disk, so the compaction record must not claim they are gone.
  writeCompaction(sliceOf(state).writer, space, { ...readCompaction(reader, space), compacted: requested })
  return ok({ body: EMPTY, revision: state.revision })
}
