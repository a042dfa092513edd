/**
 * Coalesces a client's concurrent small reads and writes (sessions, rate limits, job pushes) into shared transactions,
 * which costs the cluster several times less. A lone call is sent at once.
 *
 * Coalesced calls stay independent: if the transaction is rejected, each call is retried on its own.
 */
import { isStoreFull, SkeinError, type Warn } from '../../platform/base/index.ts'
import type { RequestOp, TxnRequest, TxnResponse } from '../../protocol/etcd/index.ts'
import type { World, Timer } from '../../platform/world/index.ts'
import { CLAIMED } from '../rpc/index.ts'
import type { WriteResponse } from '../base/types.ts'
import { footprintOf, WriteSet, type Footprint } from './footprint.ts'
import type { KeyCalls } from './key-types.ts'
import type { DirectCalls } from './transact/direct-calls.ts'
import type { Operation } from './transaction.ts'
import { hasOwnCondition } from './table-guards.ts'
import { constraintsOf } from './unique/constraints.ts'

export type Merged = {
  /** Commits a read or single-key write in a shared transaction. Rejects as it would in a transaction of its own. */
  <T>(operation: Operation<T>): Promise<{ readonly result: T; readonly revision: number }>
}

type SendTxn = (request: TxnRequest) => Promise<WriteResponse<TxnResponse>>

type MergedCall = {
  readonly operation: Operation<unknown>
  /** Computed once the call is compared with another. */
  footprint: Footprint | undefined
  readonly resolve: (done: { readonly result: unknown; readonly revision: number }) => void
  readonly reject: (error: unknown) => void
}

const MAX_CALLS_PER_TXN = 32
const MAX_TXN_BYTES = 262_144
/**
 * Size charged per operation, which caps a transaction at about 1,000 operations. Servers reject more than 2,000, and
 * cache a response for retries only up to 16 KiB.
 */
const OPERATION_BYTES = 256
/** With this many transactions in flight, new calls wait until one completes or a batch is full. */
const MAX_IN_FLIGHT = 2
/** A transaction slower than this (during an election, say) stops counting as in flight. */
const SLOW_TXN_MS = 200
/** Error codes with which one operation can get the whole transaction rejected, with nothing written. */
const REJECTION_CODES: readonly string[] = [
  'invalid-request',
  'permission-denied',
  'lease-not-found',
  'request-too-large',
  'folder-full',
  'unimplemented',
  'unique-violation',
  'index-unavailable',
  'already-exists',
  'precondition-failed',
]

type Merging = {
  readonly write: Merged
  /** For the writes that a claimed job needs to finish. */
  readonly writeClaimed: Merged
  readonly read: Merged
  /** Emits a warning, for helpers that receive only a client. */
  readonly warn?: Warn | undefined
  /** The cluster's time, for the same helpers. */
  readonly time?: { wallMs(): number; synced(): Promise<void> } | undefined
}
/** The property of a client's `txn` function that holds its coalescing state, so shallow copies share the state. */
const MERGING: unique symbol = Symbol('merging')

/** Enables call coalescing for a client. */
export function mergeCalls(
  { clock, warn }: Pick<World, 'clock' | 'warn'>,
  { txn }: Pick<KeyCalls, 'txn'>,
  time?: Merging['time'],
  directCalls?: DirectCalls,
): void {
  const merging: Merging = {
    write: createMerged(clock, txn, directCalls),
    writeClaimed: createMerged(clock, async (request) => txn(request, CLAIMED), directCalls),
    read: createMerged(clock, txn),
    warn,
    time,
  }
  Object.assign(txn, { [MERGING]: merging })
}

/**
 * Returns a client's coalescing `read` and `write`. For other clients, such as test doubles, each call is sent alone.
 */
export function merged({ txn }: Pick<KeyCalls, 'txn'>): Merging {
  const runAlone: Merged = async (operation) => commitAlone(txn, operation)
  return (
    (txn as { readonly [MERGING]?: Merging })[MERGING] ?? { write: runAlone, writeClaimed: runAlone, read: runAlone }
  )
}

function createMerged(clock: World['clock'], txn: SendTxn, directCalls?: DirectCalls): Merged {
  let waiting: MergedCall[] = []
  let inFlight = 0
  let isFlushScheduled = false

  const begin = (): void => {
    while (waiting.length >= MAX_CALLS_PER_TXN || (waiting.length > 0 && inFlight < MAX_IN_FLIGHT)) {
      const { chosen, left: deferred } = selectBatch(waiting)
      waiting = deferred
      inFlight++
      let timer: Timer | undefined
      const end = (): void => {
        if (timer === undefined) return
        timer.cancel()
        timer = undefined
        inFlight--
        begin()
      }
      timer = clock.setTimer(SLOW_TXN_MS, end)
      const send = (): void => void commit(txn, chosen).then(end)
      if (directCalls === undefined) send()
      else directCalls.unchecked(send)
    }
  }
  return async (operation) =>
    new Promise((resolve, reject) => {
      directCalls?.checkWrite(operation.request)
      waiting.push({ operation, footprint: undefined, resolve: resolve as MergedCall['resolve'], reject })
      if (isFlushScheduled) return
      isFlushScheduled = true
      // Flush in a microtask, so that calls from the same tick are coalesced.
      void Promise.resolve().then(() => {
        isFlushScheduled = false
        begin()
      })
    })
}

/** Picks the calls for the next transaction. One that reads or writes what an earlier one writes is deferred. */
function selectBatch(waiting: readonly MergedCall[]): {
  readonly chosen: readonly MergedCall[]
  readonly left: MergedCall[]
} {
  if (waiting.length === 1) return { chosen: waiting, left: [] }
  const chosen: MergedCall[] = []
  const deferred: MergedCall[] = []
  const changed = new WriteSet()
  let sizeBytes = 0
  for (const call of waiting) {
    const footprint = (call.footprint ??= footprintOf([call.operation.request]))
    const callBytes = footprint.sizeBytes + OPERATION_BYTES * footprint.operations
    const isFull = chosen.length === MAX_CALLS_PER_TXN || (chosen.length > 0 && sizeBytes + callBytes > MAX_TXN_BYTES)
    if (isFull || changed.conflictsWith(footprint)) deferred.push(call)
    else {
      chosen.push(call)
      sizeBytes += callBytes
    }
    changed.add(footprint)
  }
  return { chosen, left: deferred }
}

/**
 * Returns the keys that `requests` write, or undefined if they cannot be coalesced. Compares are evaluated before any
 * operation, so they would miss the other calls' writes; and a response with values may be too large to cache for
 * retries.
 */
export function keysIfMergeable(requests: readonly RequestOp[]): readonly string[] | undefined {
  if (!requests.every(onlyWrites)) return undefined
  return footprintOf(requests).writes.map(({ key }) => key)
}

export function onlyWrites(request: RequestOp): boolean {
  // A unique put has compares, and may wait for its index. An insertion has a compare too.
  if (request.type === 'put')
    return !request.put.prevKv && constraintsOf(request.put) === undefined && !hasOwnCondition(request.put)
  if (request.type === 'deleteRange') return !request.deleteRange.prevKv && request.deleteRange.rangeEnd.length === 0
  return request.type === 'txn' && request.txn.compare.length === 0 && request.txn.success.every(onlyWrites)
}

/** Commits coalesced calls as one transaction and settles each call's promise. Never rejects. */
async function commit(txn: SendTxn, parts: readonly MergedCall[]): Promise<void> {
  const [first] = parts
  if (parts.length === 1 && first !== undefined)
    return commitAlone(txn, first.operation).then(first.resolve, first.reject)
  try {
    const success = parts.map(({ operation }) => operation.request)
    const { responses, revision } = await txn({ compare: [], success, failure: [] })
    for (const [i, { operation, resolve, reject }] of parts.entries()) {
      try {
        resolve({ result: operation.read(responses[i]), revision })
      } catch (error) {
        reject(error)
      }
    }
  } catch (error) {
    await Promise.all(parts.map(async (call) => (isTxnRejection(error) ? commit(txn, [call]) : call.reject(error))))
  }
}

/** Whether a coalesced transaction was rejected without effect, so that its calls can be retried individually. */
export function isTxnRejection(error: unknown): boolean {
  return isStoreFull(error) || (error instanceof SkeinError && REJECTION_CODES.includes(error.code))
}

async function commitAlone<T>(
  txn: SendTxn,
  { request, read }: Operation<T>,
): Promise<{ readonly result: T; readonly revision: number }> {
  if (request.type === 'txn') {
    const response = await txn(request.txn)
    return { result: read({ type: 'txn', txn: response }), revision: response.revision }
  }
  const { responses, revision } = await txn({ compare: [], success: [request], failure: [] })
  return { result: read(responses[0]), revision }
}
