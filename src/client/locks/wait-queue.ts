/**
 * The wait queue behind locks and elections, following etcd's recipe: each contender creates a leased key under a
 * common prefix, and the oldest key holds the lock. `etcdctl lock`, `etcdctl elect` and `clientv3/concurrency` can
 * share the queue.
 *
 * Guarantees: (1) the holder key's create revision is a monotonic fencing token; (2) a client holds the lock only if
 * one read shows its own key and no older one; (3) creating the key is idempotent, as it is named after the lease, and
 * is retried if the outcome is unknown; (4) a waiter reads and watches only its predecessor, however long the queue is.
 * Source: etcd 3.4 `clientv3/concurrency/key.go`, `mutex.go`; Kleppmann, "How to do distributed locking" (2016).
 */
import { EMPTY, equalBytes, refuse, SkeinError } from '../../platform/base/index.ts'
import type {
  Compare,
  KeyValue,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
} from '../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { createdAt, firstPage, isWaiterKey, nextPage, waiterAt, waiterRequest } from '../../protocol/wire/index.ts'
import type { QueueEnd } from '../../protocol/wire/index.ts'
import type { KeyCleanup } from '../leases/key-cleanup.ts'
import type { LeasePool } from '../leases/lease-pool.ts'
import { nextChange, type HolderLease, type WaitScope, type ClientEnvironment } from '../base/wait-scope.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { CallOptions } from '../rpc/index.ts'

/** The dependencies of locks, elections and barriers. */
export type CoordinationHost = {
  readonly world: ClientEnvironment
  readonly client: StoreCalls
  readonly keyCleanup: KeyCleanup
  readonly leasePool: LeasePool
}

/** Maximum attempts to create the waiter's key when outcomes are unknown. */
const MAX_CREATIONS = 5

export type WaiterKey = {
  readonly key: Uint8Array
  readonly token: number
  /** True if the transaction that created the waiter's key saw no older waiter, so the lock is acquired at once. */
  readonly isFirst?: boolean
  /** An attempt to create the waiter's key had an unknown outcome. On etcd it may apply late and recreate the key. */
  readonly hadUnknownOutcome?: boolean
}

/** A transaction compare that holds while the waiter's key exists with its original create revision. */
export function stillExists({ key, token }: WaiterKey): Compare {
  return createdAt(key, token)
}

/**
 * Joins the wait queue: creates the waiter's key, or finds this lease's existing one. With a caller-supplied lease,
 * ignores `signal`: a key created after the cleanup would block the queue for as long as that lease lives.
 */
export async function enter(
  client: StoreCalls,
  {
    key,
    value,
    before = [],
  }: { readonly key: Uint8Array; readonly value: Uint8Array; readonly before?: BlockingPrefixes },
  { lease, isOwn }: HolderLease,
  signal: AbortSignal,
): Promise<WaiterKey> {
  const options = isOwn ? { signal } : {}
  const put = { ...PUT_DEFAULTS, key, value, lease: lease.id }
  const request = {
    compare: [stillExists({ key, token: 0 })],
    success: [{ type: 'put', put }, ...before.map((prefix) => rangeOp(waiterRequest(prefix, 'oldest')))],
    failure: [{ type: 'range', range: { ...RANGE_DEFAULTS, key } }],
  } as const
  for (let attempt = 1; ; attempt++) {
    try {
      const { succeeded, header, responses } = await client.txn(request, options)
      if (succeeded)
        return {
          key,
          token: header?.revision ?? 0,
          hadUnknownOutcome: attempt > 1,
          isFirst: before.length > 0 && isOldest(key, responses),
        }
      const [found] = responses
      const kv = found?.type === 'range' ? found.range.kvs[0] : undefined
      if (kv === undefined)
        refuse('protocol-error', 'cannot join the wait queue: the server neither created nor returned the key')
      return { key, token: kv.createRevision, hadUnknownOutcome: true }
    } catch (error) {
      const isUnknown = error instanceof SkeinError && error.code === 'outcome-unknown'
      if (!isUnknown || signal.aborted || attempt >= MAX_CREATIONS) throw error
    }
  }
}

function rangeOp(range: RangeRequest): RequestOp {
  return { type: 'range', range }
}

/** Whether the transaction that joined the wait queue saw no older key. Its first response is the put's. */
function isOldest(key: Uint8Array, [, ...responses]: readonly ResponseOp[]): boolean {
  return responses.every(
    (response) => response.type === 'range' && response.range.kvs.every((kv) => equalBytes(kv.key, key)),
  )
}

/**
 * The prefixes of the wait queues whose older keys block a contender. Shared holders do not block each other. Keys
 * under a prefix that are not its waiter keys are ignored.
 */
export type BlockingPrefixes = readonly Uint8Array[]

/** Lists all waiter keys under these prefixes, unordered. No older waiter can appear after `revision`. */
export async function readWaiters(
  prefixes: BlockingPrefixes,
  read: (ranges: readonly RangeRequest[]) => Promise<Read>,
): Promise<{ readonly waiters: readonly KeyValue[]; readonly revision: number }> {
  const waiters: KeyValue[] = []
  let revision: number | undefined
  let open = prefixes.map((prefix) => ({ prefix, page: firstPage(prefix) }))
  while (open.length > 0) {
    const response = await read(open.map(({ page }) => page))
    revision ??= response.revision
    open = open.flatMap(({ prefix, page }, i) => {
      const kvs = response.found[i]?.kvs ?? []
      waiters.push(...kvs.filter((kv) => isWaiterKey(prefix, kv)))
      const next = nextPage(prefix, page, kvs)
      return next === undefined ? [] : [{ prefix, page: next }]
    })
  }
  return { waiters, revision: revision ?? 0 }
}

type Read = { readonly found: readonly Pick<RangeResponse, 'kvs' | 'count'>[]; readonly revision: number }

/** Reads key ranges at one revision. Rejects with `lease-lost` if a waiter is given and its key is gone. */
export async function readRanges(
  client: StoreCalls,
  ranges: readonly RangeRequest[],
  options: CallOptions | undefined,
  waiter?: WaiterKey,
): Promise<Read> {
  const compare = waiter === undefined ? [] : [stillExists(waiter)]
  const { succeeded, header, responses } = await client.txn(
    { compare, success: ranges.map(rangeOp), failure: [] },
    options,
  )
  if (!succeeded)
    refuse('lease-lost', 'the waiter’s key was deleted from the wait queue: its lease expired or was revoked')
  const found = responses.flatMap((response) => (response.type === 'range' ? [response.range] : []))
  return { found, revision: header?.revision ?? 0 }
}

/** Waits until no older waiter is left. Rejects with `lease-lost` if this client's key is gone. */
export async function awaitTurn(
  client: StoreCalls,
  waiter: WaiterKey,
  before: BlockingPrefixes,
  scope: WaitScope,
): Promise<void> {
  for (;;) {
    const found = await scope.retry(() => readPredecessor(client, waiter, before, scope.signal))
    if (found.kv === undefined) return
    scope.beforeWaiting()
    await nextChange(client, { key: found.kv.key }, found.revision, scope.signal, true)
  }
}

/** Whether no older waiter is left, without waiting. */
export async function isTurn(
  client: StoreCalls,
  waiter: WaiterKey,
  before: BlockingPrefixes,
  signal: AbortSignal,
): Promise<boolean> {
  return (await readPredecessor(client, waiter, before, signal)).kv === undefined
}

async function readPredecessor(
  client: StoreCalls,
  waiter: WaiterKey,
  before: BlockingPrefixes,
  signal: AbortSignal,
): Promise<FoundWaiter> {
  return readWaiter(before, 'newest', waiter.token, async (ranges) => readRanges(client, ranges, { signal }, waiter))
}

type FoundWaiter = { readonly kv: KeyValue | undefined; readonly revision: number }

/** Reads the oldest or newest of the waiters under these prefixes that were created before the revision `before`. */
export async function readWaiter(
  prefixes: BlockingPrefixes,
  end: QueueEnd,
  before: number,
  read: (ranges: readonly RangeRequest[]) => Promise<Read>,
): Promise<FoundWaiter> {
  const { found, revision } = await read(prefixes.map((prefix) => waiterRequest(prefix, end, before)))
  const areWaiters = prefixes.every((prefix, i) => found[i]?.kvs.every((kv) => isWaiterKey(prefix, kv)) === true)
  // etcd may return an unrelated key, which hides the waiters.
  const listed = areWaiters ? { waiters: found.flatMap(({ kvs }) => kvs), revision } : await readWaiters(prefixes, read)
  return { kv: waiterAt(listed.waiters, end, before), revision: listed.revision }
}

/** Returns the store's current revision. Any key created later has a higher one. */
export async function revisionNow(client: StoreCalls, key: Uint8Array, signal: AbortSignal): Promise<number> {
  return (await client.range({ key, countOnly: true }, { signal })).header?.revision ?? 0
}

/**
 * Deletes a waiter's key if it was created after `revision`. An older key belongs to another call with the same lease.
 */
export async function deleteIfCreatedAfter(client: StoreCalls, key: Uint8Array, revision: number): Promise<void> {
  const operand = { type: 'create', revision } as const
  await client.txn({
    compare: [{ key, rangeEnd: EMPTY, result: COMPARE_RESULT.greater, target: COMPARE_TARGET.create, operand }],
    success: [deletionOf(key)],
    failure: [],
  })
}

/** Deletes the waiter's key, unless it has been recreated since. */
export async function leave(client: StoreCalls, waiter: WaiterKey): Promise<void> {
  await client.txn({
    compare: [stillExists(waiter)],
    success: [deletionOf(waiter.key)],
    failure: [],
  })
}

export function deletionOf(key: Uint8Array): RequestOp {
  return { type: 'deleteRange', deleteRange: { key, rangeEnd: EMPTY, prevKv: false } }
}
