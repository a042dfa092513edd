/**
 * Sends small writes and reads that a client is asked for at the same time as one transaction. An application that
 * answers fifty requests at once reads their sessions and writes their limits and jobs. One by one, these calls would
 * cost the cluster several times as much. A single call leaves at once.
 *
 * Merged calls do not depend on each other. If the servers refuse the whole transaction, each part is tried by itself,
 * so no call is refused because of another one.
 */
import type { Warn } from '../../base/index.ts'
import { latin1, SkeinError } from '../../base/index.ts'
import type { RequestOp } from '../../messages/index.ts'
import type { World } from '../../world/index.ts'
import type { Timer } from '../../world/index.ts'
import type { KeyCalls } from './key-types.ts'
import type { Operation } from './transaction.ts'

export type Merged = {
  /** Commits an operation. It changes single keys only, or it reads. Rejects as a transaction with it alone would. */
  <T>(operation: Operation<T>): Promise<{ readonly result: T; readonly revision: number }>
}

type MergedCall = {
  readonly operation: Operation<unknown>
  readonly sizeBytes: number
  /** The keys that the operation may change. A transaction may change a key only once. */
  readonly keys: readonly string[]
  readonly resolve: (done: { readonly result: unknown; readonly revision: number }) => void
  readonly reject: (why: unknown) => void
}

const MOST_PARTS = 32
const MOST_BYTES = 262_144
/**
 * What each operation counts in addition to its key and value, so that a transaction has at most about a thousand.
 * Servers refuse more than two thousand, and can repeat a lost answer only if it has at most 16 KiB.
 */
const OPERATION_BYTES = 256
/**
 * While this many transactions are under way, further calls wait to be merged, until one ends or there are enough for a
 * full one.
 */
const MOST_AT_ONCE = 2
/** A transaction that takes longer than this, perhaps because of an election, does not make further calls wait. */
const PATIENCE_MS = 200
/** With these codes servers refuse a whole transaction because of one of its parts. Nothing was written then. */
const REFUSALS: readonly string[] = [
  'invalid-request',
  'permission-denied',
  'lease-not-found',
  'request-too-large',
  'quota-exceeded',
  'folder-full',
]

type Merging = {
  readonly write: Merged
  readonly read: Merged
  /** Warns the application, for functions that get nothing but a client. */
  readonly warn?: Warn | undefined
}
/**
 * The key under which the client's function `txn` has its merged calls. Copies of a client have the same function
 * `txn`, so they share them.
 */
const MERGING: unique symbol = Symbol('merging')

/** Lets calls of this client be merged. */
export function mergeCalls({ clock, warn }: Pick<World, 'clock' | 'warn'>, { txn }: Pick<KeyCalls, 'txn'>): void {
  const merging: Merging = { write: createMerged(clock, txn), read: createMerged(clock, txn), warn }
  Object.assign(txn, { [MERGING]: merging })
}

/**
 * Returns the merged calls of a client. If it is another kind of client, for example one that an application has made
 * for its tests, each call is sent by itself.
 */
export function merged({ txn }: Pick<KeyCalls, 'txn'>): Merging {
  const alone: Merged = async (operation) => commitAlone(txn, operation)
  return (txn as { readonly [MERGING]?: Merging })[MERGING] ?? { write: alone, read: alone }
}

function createMerged(clock: World['clock'], txn: KeyCalls['txn']): Merged {
  let waiting: MergedCall[] = []
  let underWay = 0
  let isAwake = false

  const begin = (): void => {
    while (waiting.length >= MOST_PARTS || (waiting.length > 0 && underWay < MOST_AT_ONCE)) {
      const { chosen, left } = choose(waiting)
      waiting = left
      underWay++
      let timer: Timer | undefined
      const end = (): void => {
        if (timer === undefined) return
        timer.cancel()
        timer = undefined
        underWay--
        begin()
      }
      timer = clock.setTimer(PATIENCE_MS, end)
      void commit(txn, chosen).then(end)
    }
  }
  return async (operation) =>
    new Promise((resolve, reject) => {
      const keys: string[] = []
      const sizeBytes = weigh(operation.request, keys)
      waiting.push({ operation, sizeBytes, keys, resolve: resolve as MergedCall['resolve'], reject })
      if (isAwake) return
      isAwake = true
      // This waits until the end of the turn, so that calls of the same turn are merged.
      void Promise.resolve().then(() => {
        isAwake = false
        begin()
      })
    })
}

/**
 * Takes the first parts that fit into one transaction. If several parts change the same key, the later ones wait for
 * the next transaction, in their order.
 */
function choose(waiting: readonly MergedCall[]): {
  readonly chosen: readonly MergedCall[]
  readonly left: MergedCall[]
} {
  const chosen: MergedCall[] = []
  const left: MergedCall[] = []
  const changed = new Set<string>()
  let sizeBytes = 0
  for (const part of waiting) {
    const isFull = chosen.length === MOST_PARTS || (chosen.length > 0 && sizeBytes + part.sizeBytes > MOST_BYTES)
    if (isFull || part.keys.some((key) => changed.has(key))) left.push(part)
    else {
      chosen.push(part)
      sizeBytes += part.sizeBytes
    }
    for (const key of part.keys) changed.add(key)
  }
  return { chosen, left }
}

/** Returns the size of what an operation writes, and names the keys. */
function weigh(request: RequestOp, keys: string[]): number {
  switch (request.type) {
    case 'put':
      keys.push(latin1(request.put.key))
      return OPERATION_BYTES + request.put.key.length + request.put.value.length
    case 'deleteRange':
      keys.push(latin1(request.deleteRange.key))
      return OPERATION_BYTES + request.deleteRange.key.length
    case 'txn':
      return [...request.txn.success, ...request.txn.failure].reduce((sum, one) => sum + weigh(one, keys), 0)
    case 'none':
    case 'range':
    case 'take':
      return 0
    default:
      return request satisfies never
  }
}

/**
 * Returns the keys that an application's operations write, or undefined if they must not share a transaction with those
 * of other calls. Servers judge all conditions of a transaction before any of its operations, so a condition would not
 * see the others' writes. And an answer with values may be too large to be repeated if it is lost.
 */
export function keysIfMergeable(requests: readonly RequestOp[]): readonly string[] | undefined {
  if (!requests.every(onlyWrites)) return undefined
  const keys: string[] = []
  for (const request of requests) weigh(request, keys)
  return keys
}

function onlyWrites(request: RequestOp): boolean {
  if (request.type === 'put') return !request.put.prevKv
  if (request.type === 'deleteRange') return !request.deleteRange.prevKv && request.deleteRange.rangeEnd.length === 0
  return request.type === 'txn' && request.txn.compare.length === 0 && request.txn.success.every(onlyWrites)
}

/** Never rejects. */
async function commit(txn: KeyCalls['txn'], parts: readonly MergedCall[]): Promise<void> {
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
    await Promise.all(parts.map(async (part) => (isRefusal(error) ? commit(txn, [part]) : part.reject(error))))
  }
}

/** Returns whether the parts of a transaction that has failed like this may be tried by themselves. */
export function isRefusal(error: unknown): boolean {
  return error instanceof SkeinError && REFUSALS.includes(error.code)
}

async function commitAlone<T>(
  txn: KeyCalls['txn'],
  { request, read }: Operation<T>,
): Promise<{ readonly result: T; readonly revision: number }> {
  if (request.type === 'txn') {
    const response = await txn(request.txn)
    return { result: read({ type: 'txn', txn: response }), revision: response.revision }
  }
  const { responses, revision } = await txn({ compare: [], success: [request], failure: [] })
  return { result: read(responses[0]), revision }
}
