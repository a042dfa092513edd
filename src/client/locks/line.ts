/**
 * The queue behind locks and elections. Each client that wants to hold something creates a key under a common prefix,
 * with its lease. The client with the oldest key holds it, and the others wait until all older keys are gone. This is
 * etcd's recipe with the same keys, so clients of etcd (etcdctl lock, etcdctl elect, clientv3/concurrency) can wait in
 * the same queue.
 *
 * Promises: (1) the revision at which a holder's key was created is its fencing token, which grows from holder to
 * holder; (2) a client counts as holder only if one read shows that its own key exists and that no older one does; (3)
 * if the creation of a key got no answer, it is repeated, which is safe because the lease names the key.
 * Source: etcd 3.4 `clientv3/concurrency/key.go`, `mutex.go`; Kleppmann, "How to do distributed locking" (2016).
 */
import { EMPTY, equalBytes, failure, SkeinError } from '../../base/index.ts'
import type { KeyValue, RangeRequest, RangeResponse, RequestOp, ResponseOp } from '../../messages/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../messages/index.ts'
import { createdAt, firstPage, isPlace, lastBefore, nextPage } from '../../wire/index.ts'
import type { Leaving } from '../leases/leaving.ts'
import type { SpareLeases } from '../leases/spare-leases.ts'
import type { Ground, Scope, Surroundings } from '../scope.ts'
import { nextChange } from '../scope.ts'
import type { Comparison } from '../keys/transaction.ts'
import type { StoreCalls } from '../store-calls.ts'
import type { CallOptions } from '../types.ts'

/** What locks, elections and barriers need of their client. */
export type CoordinationHost = {
  readonly world: Surroundings
  readonly client: StoreCalls
  readonly leaving: Leaving
  readonly spares: SpareLeases
}

/** A creation of unknown outcome is repeated this often. */
const MAX_CREATIONS = 5
/** The number of keys that a client reads when it enters a line. Usually that is enough to see that it is alone. */
const FEW = 8

export type Place = {
  readonly key: Uint8Array
  readonly token: number
  /** The transaction that created the key saw no older one, so nobody has to be waited for. */
  readonly isFirst?: boolean
  /**
   * True if an attempt to create the key had no answer. On etcd it may still take effect, and create the key a second
   * time.
   */
  readonly isDoubtful?: boolean
}

/** A condition for transactions: it holds while the key exists and is the one that was created at revision `token`. */
export function stillThere({ key, token }: Place): Comparison {
  return { compare: createdAt(key, token) }
}

/**
 * Creates the key, or finds the one that this lease has already. If the caller gave the lease, the creation is waited
 * for even if `signal` is aborted: it could otherwise take effect after the key was given up, and hold up all others
 * for as long as the caller keeps the lease alive. `before` has the lines in which older keys would be.
 */
export async function enter(
  client: StoreCalls,
  { key, value, before = [] }: { readonly key: Uint8Array; readonly value: Uint8Array; readonly before?: Before },
  { lease, isOwn }: Ground,
  signal: AbortSignal,
): Promise<Place> {
  const options = isOwn ? { signal } : {}
  const put = { ...PUT_DEFAULTS, key, value, lease: lease.id }
  const request = {
    compare: [stillThere({ key, token: 0 }).compare],
    success: [{ type: 'put', put }, ...before.map((prefix) => asked({ ...firstPage(prefix), limit: FEW }))],
    failure: [{ type: 'range', range: { ...RANGE_DEFAULTS, key } }],
  } as const
  for (let attempt = 1; ; attempt++) {
    try {
      const { succeeded, header, responses } = await client.txn(request, options)
      if (succeeded)
        return {
          key,
          token: header?.revision ?? 0,
          isDoubtful: attempt > 1,
          isFirst: before.length > 0 && isAlone(key, before, responses),
        }
      const [found] = responses
      const kv = found?.type === 'range' ? found.range.kvs[0] : undefined
      if (kv === undefined) throw new SkeinError(failure('protocol-error', 'a key is neither created nor there'))
      return { key, token: kv.createRevision, isDoubtful: true }
    } catch (error) {
      const isUnknown = error instanceof SkeinError && error.code === 'outcome-unknown'
      if (!isUnknown || signal.aborted || attempt >= MAX_CREATIONS) throw error
    }
  }
}

function asked(range: RangeRequest): RequestOp {
  return { type: 'range', range }
}

/**
 * Returns whether nobody else stands in these lines, and the answers contain all keys. The first answer is that of the
 * put.
 */
function isAlone(key: Uint8Array, before: Before, [, ...responses]: readonly ResponseOp[]): boolean {
  return before.every((prefix, i) => {
    const response = responses[i]
    const kvs = response?.type === 'range' ? response.range.kvs : []
    return kvs.length < FEW && kvs.every((kv) => !isPlace(prefix, kv) || equalBytes(kv.key, key))
  })
}

/**
 * The prefixes of the lines in which no older key may be left. A shared lock does not wait for other shared ones. Keys
 * that begin with a prefix but do not belong to its line do not count.
 */
export type Before = readonly Uint8Array[]

/**
 * Returns everybody who stands in these lines, in any order. No client that came earlier can appear after `revision`.
 */
export async function placesIn(
  prefixes: Before,
  read: (ranges: readonly RangeRequest[]) => Promise<Read>,
): Promise<{ readonly places: readonly KeyValue[]; readonly revision: number }> {
  const places: KeyValue[] = []
  let revision: number | undefined
  let open = prefixes.map((prefix) => ({ prefix, page: firstPage(prefix) }))
  while (open.length > 0) {
    const answer = await read(open.map(({ page }) => page))
    revision ??= answer.revision
    open = open.flatMap(({ prefix, page }, i) => {
      const kvs = answer.found[i]?.kvs ?? []
      places.push(...kvs.filter((kv) => isPlace(prefix, kv)))
      const next = nextPage(prefix, page, kvs)
      return next === undefined ? [] : [{ prefix, page: next }]
    })
  }
  return { places, revision: revision ?? 0 }
}

type Read = { readonly found: readonly Pick<RangeResponse, 'kvs' | 'count'>[]; readonly revision: number }

/** Reads these ranges at one revision. Rejects with `lease-lost` if `place` is given and gone. */
export async function readRanges(
  client: StoreCalls,
  ranges: readonly RangeRequest[],
  options: CallOptions | undefined,
  place?: Place,
): Promise<Read> {
  const compare = place === undefined ? [] : [stillThere(place).compare]
  const { succeeded, header, responses } = await client.txn(
    { compare, success: ranges.map(asked), failure: [] },
    options,
  )
  if (!succeeded) throw new SkeinError(failure('lease-lost', 'the place in the line is gone, and its lease with it'))
  const found = responses.flatMap((response) => (response.type === 'range' ? [response.range] : []))
  return { found, revision: header?.revision ?? 0 }
}

/** Resolves when no older key is left. Rejects with `lease-lost` if this client's own key is gone. */
export async function awaitTurn(client: StoreCalls, place: Place, before: Before, scope: Scope): Promise<void> {
  for (;;) {
    const found = await scope.persist(() => readLastBefore(client, place, before, scope.signal))
    if (found.kv === undefined) return
    await nextChange(client, { key: found.kv.key }, found.revision, scope.signal, true)
  }
}

/** Returns whether no older key is left now. */
export async function isTurn(client: StoreCalls, place: Place, before: Before, signal: AbortSignal): Promise<boolean> {
  return (await readLastBefore(client, place, before, signal)).kv === undefined
}

async function readLastBefore(
  client: StoreCalls,
  place: Place,
  before: Before,
  signal: AbortSignal,
): Promise<{ readonly kv: KeyValue | undefined; readonly revision: number }> {
  const { places, revision } = await placesIn(before, async (ranges) => readRanges(client, ranges, { signal }, place))
  return { kv: lastBefore(places, place.token), revision }
}

/** Returns the store's present revision. A key that is created after this call has a higher one. */
export async function revisionNow(client: StoreCalls, key: Uint8Array, signal: AbortSignal): Promise<number> {
  return (await client.range({ key, countOnly: true }, { signal })).header?.revision ?? 0
}

/**
 * Deletes the key if it was created after `revision`, even if its creation got no answer. An older key belongs to
 * another call with the same lease.
 */
export async function leaveSince(client: StoreCalls, key: Uint8Array, revision: number): Promise<void> {
  const operand = { type: 'create', revision } as const
  await client.txn({
    compare: [{ key, rangeEnd: EMPTY, result: COMPARE_RESULT.greater, target: COMPARE_TARGET.create, operand }],
    success: [deletionOf(key)],
    failure: [],
  })
}

/** Deletes the key, unless another one was created in its place. */
export async function leave(client: StoreCalls, place: Place): Promise<void> {
  await client.txn({
    compare: [stillThere(place).compare],
    success: [deletionOf(place.key)],
    failure: [],
  })
}

export function deletionOf(key: Uint8Array): RequestOp {
  return { type: 'deleteRange', deleteRange: { key, rangeEnd: EMPTY, prevKv: false } }
}
