/**
 * Lists the holders and waiters of locks and elections, for operators. There is no registry: lock keys are recognised
 * by ending in their lease id.
 */
import { EMPTY, fromLatin1, latin1, SkeinError, text } from '../../platform/base/index.ts'
import { RANGE_DEFAULTS, type KeyValue } from '../../protocol/etcd/index.ts'
import { isWaiterKey } from '../../protocol/wire/index.ts'
import { toBytes, type Bytes } from '../base/bytes.ts'
import { commitUnconditionally } from '../keys/unconditional-txn.ts'
import { expected, spaceOfTransactions, type Operation } from '../keys/transaction.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { CallOptions } from '../rpc/index.ts'

/** A holder or waiter of a lock or election. */
export type Contender = {
  readonly key: Uint8Array
  readonly lease: bigint
  /** The contender's fencing token: the create revision of its key. */
  readonly token: number
  readonly isShared: boolean
  /** When the lock was requested, by the contender's clock. Only Skein's client records this. */
  readonly sinceMs: number | undefined
  /** The client name stored in the lock key's value, or an election candidate's value. */
  readonly by: string | undefined
  /** The client name recorded with the contender's lease, looked up if the lock key's value has no name. */
  readonly holder: string | undefined
}

export type LockQueue = {
  readonly name: Uint8Array
  readonly holders: readonly Contender[]
  readonly waiting: readonly Contender[]
}

export type LockListing = {
  /** The wait queue of each lock, sorted by lock name. */
  readonly lines: readonly LockQueue[]
  /** The number of leases whose keys this user may not read. */
  readonly hidden: number
  /** True if the lock listing was truncated at the limit on keys or leases to examine. */
  readonly more: boolean
}

type ContenderKeys = Omit<LockListing, 'lines'> & { readonly keys: readonly Uint8Array[] }

/** The keys of a lock's shared holders (readers) have this suffix after the lock's name. */
const SHARED = '/read'
const SLASH = 0x2f
const CONCURRENCY = 16
const KEYS_PER_TXN = 100

/**
 * Lists locks under `prefix`. With no prefix, walks the leases instead of the whole store. `most` limits the keys or
 * leases examined.
 */
export async function lockLines(
  client: StoreCalls,
  given: CallOptions & { readonly prefix?: Bytes; readonly most?: number } = {},
): Promise<LockListing> {
  const { prefix = EMPTY, most: maxLocks = Number.POSITIVE_INFINITY, ...options } = given
  const begin = toBytes('the prefix', prefix)
  const found = await (begin.length > 0
    ? underPrefix(client, begin, maxLocks, options)
    : onLeases(client, maxLocks, options))
  const kvs: KeyValue[] = []
  for (let i = 0; i < found.keys.length; i += KEYS_PER_TXN) {
    const reads = found.keys.slice(i, i + KEYS_PER_TXN).map((key) => readKey(spaceOfTransactions(client), key))
    const { results } = await commitUnconditionally(client, reads, options)
    // Skip lock keys that were deleted since they were listed.
    kvs.push(...results.flatMap((kv) => (kv === undefined ? [] : [kv])))
  }
  const lines = new Map<string, Contender[]>()
  for (const { lock, contender } of await mapInBatches(kvs, async (kv) => contenderOf(client, kv, options)))
    lines.set(lock, [...(lines.get(lock) ?? []), contender])
  const names = [...lines.keys()].toSorted()
  return { lines: names.map((name) => queueOf(name, lines.get(name) ?? [])), hidden: found.hidden, more: found.more }
}

/** Whether the key has the form of a lock or election key. */
function isContender(kv: Pick<KeyValue, 'key' | 'lease'>): boolean {
  const { key } = kv
  return isWaiterKey(key.subarray(0, key.lastIndexOf(SLASH) + 1), kv) && key.lastIndexOf(SLASH) > 0
}

async function underPrefix(
  client: StoreCalls,
  prefix: Uint8Array,
  maxLocks: number,
  options: CallOptions,
): Promise<ContenderKeys> {
  const limit = Number.isFinite(maxLocks) ? { limit: maxLocks } : {}
  const keys: Uint8Array[] = []
  let seen = 0
  for await (const { key, lease } of client.scan({ prefix, keysOnly: true, ...limit, ...options })) {
    seen++
    if (isContender({ key, lease })) keys.push(key)
  }
  return { keys, hidden: 0, more: seen === maxLocks }
}

async function onLeases(client: StoreCalls, maxLocks: number, options: CallOptions): Promise<ContenderKeys> {
  const leases = await client.leases(options)
  const some = leases.slice(0, maxLocks)
  let hidden = 0
  const keys = await mapInBatches(some, async (lease) => {
    try {
      const times = await client.leaseTimeToLive(lease, { ...options, keys: true })
      return times?.keys.filter((key) => isContender({ key, lease })) ?? []
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'permission-denied') throw error
      hidden++
      return []
    }
  })
  return { keys: keys.flat(), hidden, more: leases.length > some.length }
}

async function mapInBatches<T, R>(items: readonly T[], request: (item: T) => Promise<R>): Promise<readonly R[]> {
  const results: R[] = []
  for (let i = 0; i < items.length; i += CONCURRENCY)
    results.push(...(await Promise.all(items.slice(i, i + CONCURRENCY).map(request))))
  return results
}

function readKey(space: string, key: Uint8Array): Operation<KeyValue | undefined> {
  return {
    space,
    request: { type: 'range', range: { ...RANGE_DEFAULTS, key } },
    read: (response) => expected(response, 'range').range.kvs[0],
  }
}

/** Parses a lock key into its contender and the lock's name, decoded as Latin-1. */
async function contenderOf(
  client: StoreCalls,
  { key, lease, createRevision, value }: KeyValue,
  options: CallOptions,
): Promise<{ readonly lock: string; readonly contender: Contender }> {
  const path = latin1(key.subarray(0, key.lastIndexOf(SLASH)))
  const isShared = path.endsWith(SHARED)
  const parsed = readValue(text(value))
  // Only locks from Skein 0.3.0 and later have the client's name in their value.
  const isNamed = parsed.sinceMs !== undefined && parsed.by !== undefined
  const holder = isNamed ? undefined : (await client.leaseTimeToLive(lease, options))?.name
  return {
    lock: isShared ? path.slice(0, -SHARED.length) : path,
    contender: { key, lease, token: createRevision, isShared, ...parsed, holder },
  }
}

/**
 * Parses a lock key's value. Skein writes the request time and, since 0.3.0, the client's name. Other clients write
 * nothing, and election candidates write their own value.
 */
function readValue(value: string): Pick<Contender, 'sinceMs' | 'by'> {
  const [, ms, name] = /^(\d{13})(?: (.+))?$/s.exec(value) ?? []
  if (ms === undefined) return { sinceMs: undefined, by: value === '' ? undefined : value }
  return { sinceMs: Number(ms), by: name }
}

/** Splits a lock's contenders into holders (the oldest, or all readers ahead of the first writer) and waiters. */
function queueOf(name: string, all: readonly Contender[]): LockQueue {
  const byToken = all.toSorted((a, b) => a.token - b.token)
  const exclusive = byToken.findIndex(({ isShared }) => !isShared)
  const holders = exclusive < 0 ? byToken.length : Math.max(1, exclusive)
  return { name: fromLatin1(name), holders: byToken.slice(0, holders), waiting: byToken.slice(holders) }
}
