/**
 * Lists the queues in a store. The servers' index tells which of its queues are in use. The others are found among the
 * remaining keys, which also works on etcd.
 *
 * That scan skips each of a queue's sub-prefixes
 * (`jobs/`, say) after its first key, and reads all other keys without their values. Sub-prefixes that prove no queue
 * (`about/`, say) are put off once they fill a large page, and read in the end only if they are not a queue's.
 */
import { compareBytes, concatBytes, EMPTY, fromLatin1, latin1, text, utf8 } from '../../../platform/base/index.ts'
import { RANGE_DEFAULTS, type IndexedName } from '../../../protocol/etcd/index.ts'
import { GROWING_SECTIONS } from '../../../protocol/wire/index.ts'
import { keyAfter, prefixEnd, prefixInterval, toBytes, type Bytes, type Interval } from '../../base/bytes.ts'
import { expected, spaceOfTransactions } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { packedOperation } from '../packed.ts'
import { lacksIndex } from './from-index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import type { CallOptions } from '../../rpc/index.ts'

/** The options of `queues`. */
export type QueuesOptions = CallOptions & {
  /** Lists only queues whose names have this prefix. Without it, every key in the store is scanned. */
  readonly prefix?: Bytes
}

const QUEUES_PER_PAGE = 256
const RANGES_PER_TXN = 120
const FIRST_PAGE = 16
const MAX_PAGE = 8_192
/**
 * Matches a queue's key and captures the queue's name. Every non-empty queue has a key under one of these sub-prefixes.
 */
const QUEUE_KEY =
  /^(?:(.*?)\/(?:jobs|why|ticks|done)\/|(.*?)\/(?:(?:due|timetable)\/(?=\d{15}-)|workers\/(?=[0-9a-f]{16}$)|segments\/(?=\d{16}-[0-9a-f]{14}$)|held\/(?=[0-9a-f]{16}\/)))./s

/** Captures the name of the queue to which a key belongs, unless it is an application's. */
const OTHER_SECTION = /^(.*?)\/(?:about|claims|dead|groups|later|results|schedules)\//s
const MIN_DEFERRED_KEYS = 1_024

/** The rest of a sub-prefix, and the Latin-1 name of the queue that may own it. */
type DeferredRange = Interval & { readonly owner: string }

/** The name of the queue whose existence this key shows, if any. Both are Latin-1, one character per byte. */
export function queueNameIn(key: string): string | undefined {
  const [, plain, delayed] = QUEUE_KEY.exec(key) ?? []
  return plain ?? delayed
}

/** Resolves with the queue names, in key order. */
export async function listQueues(client: StoreCalls, options: QueuesOptions = {}): Promise<readonly string[]> {
  const { prefix = EMPTY, ...others } = options
  const prefixBytes = toBytes('the prefix', prefix)
  // The keys of a queue whose name is shorter than the prefix may match it, but its name does not.
  return listQueuesIn(client, prefixInterval(prefixBytes), others, prefixBytes.length)
}

/** Resolves with the names of the queues that have keys in a range, such as one that a user may read. */
export async function listQueuesIn(
  client: StoreCalls,
  range: Interval,
  options: CallOptions,
  minNameBytes = 0,
): Promise<readonly string[]> {
  const firstKeys = new Map<string, Uint8Array>()
  const deferred: DeferredRange[] = []
  const indexed = await indexedQueues(client, range, options)
  for (const { name, isEmpty } of indexed)
    if (!isEmpty) firstKeys.set(latin1(name), concatBytes([name, utf8('/jobs/')]))
  const rests = indexed.length === 0 ? [range] : await worthScanning(client, outside(range, indexed), options)
  for (const rest of rests) await findQueues(client, rest, options, { firstKeys, deferred })
  for (const rest of deferred) if (!firstKeys.has(rest.owner)) await findQueues(client, rest, options, { firstKeys })
  const found = [...firstKeys].filter(([name]) => name.length >= minNameBytes)
  return found.toSorted(([, a], [, b]) => compareBytes(a, b)).map(([name]) => text(fromLatin1(name)))
}

async function indexedQueues(
  client: StoreCalls,
  { key, rangeEnd }: Interval,
  options: CallOptions,
): Promise<readonly IndexedName[]> {
  const found: IndexedName[] = []
  const query = { list: 0, after: rangeEnd, limit: QUEUES_PER_PAGE, revisions: [] }
  try {
    for (let from = key; from.length > 0;) {
      const list = packedOperation({ space: spaceOfTransactions(client), nameBytes: from }, 'queues', { query })
      const [{ page }] = (await commitUnconditionally(client, [list], options)).results
      found.push(...(page?.queues ?? []))
      from = page?.next ?? EMPTY
    }
  } catch (error) {
    if (!lacksIndex(error)) throw error
  }
  return found
}

/** The parts of a range that may have other queues. Another queue's name may begin with that of one of these. */
function outside({ key: start, rangeEnd }: Interval, queues: readonly IndexedName[]): readonly Interval[] {
  const under = (name: Uint8Array, rest: string): Interval => prefixInterval(concatBytes([name, utf8(rest)]))
  const known = queues.flatMap(({ name, isAlone, isAdjacent }, i) => {
    const previous = queues[i - 1]
    const gap =
      isAdjacent && previous ? [{ key: under(previous.name, '/').rangeEnd, rangeEnd: under(name, '/').key }] : []
    return [...gap, ...(isAlone ? [under(name, '/')] : GROWING_SECTIONS.map((section) => under(name, `/${section}/`)))]
  })
  const parts: Interval[] = []
  let key = start
  for (const skipped of known.toSorted((a, b) => compareBytes(a.key, b.key))) {
    if (compareBytes(key, skipped.key) < 0) parts.push({ key, rangeEnd: skipped.key })
    if (compareBytes(key, skipped.rangeEnd) < 0) key = skipped.rangeEnd
  }
  return [...parts, { key, rangeEnd }]
}

/** Leaves out the ranges that have only a few keys, and none of a queue. Nearly all are empty, so many share a request. */
async function worthScanning(
  client: StoreCalls,
  ranges: readonly Interval[],
  options: CallOptions,
): Promise<readonly Interval[]> {
  const worth: Interval[] = []
  for (let at = 0; at < ranges.length; at += RANGES_PER_TXN) {
    const some = ranges.slice(at, at + RANGES_PER_TXN)
    const first = { ...RANGE_DEFAULTS, limit: FIRST_PAGE, keysOnly: true, withoutCount: true }
    const success = some.map((range) => ({ type: 'range', range: { ...first, ...range } }) as const)
    const { responses } = await client.txn({ compare: [], success, failure: [] }, options)
    for (const [i, range] of some.entries()) {
      const { kvs, more } = expected(responses[i], 'range').range
      if (more || kvs.some(({ key }) => QUEUE_KEY.test(latin1(key)))) worth.push(range)
    }
  }
  return worth
}

/** Adds each queue's Latin-1 name to `firstKeys`. Without `deferred`, it puts nothing off. */
async function findQueues(
  client: StoreCalls,
  { key: first, rangeEnd }: Interval,
  options: CallOptions,
  { firstKeys, deferred }: { readonly firstKeys: Map<string, Uint8Array>; readonly deferred?: DeferredRange[] },
): Promise<void> {
  const hasEnd = rangeEnd.length > 1 || rangeEnd[0] !== 0
  let key = first
  let limit = FIRST_PAGE
  for (;;) {
    const { kvs, more } = await client.range({ key, rangeEnd, limit, keysOnly: true, withoutCount: true }, options)
    limit = Math.min(MAX_PAGE, limit * 4)
    let next: Uint8Array | undefined
    for (const kv of kvs) {
      const found = QUEUE_KEY.exec(latin1(kv.key))
      if (found === null) continue
      const [section, plain, delayed] = found
      const name = plain ?? delayed ?? ''
      if (!firstKeys.has(name)) firstKeys.set(name, kv.key)
      next = prefixEnd(kv.key.subarray(0, section.length - 1))
      break
    }
    const last = kvs.at(-1)?.key ?? EMPTY
    if (next === undefined && (!more || kvs.length === 0)) return
    const [section, owner = ''] = OTHER_SECTION.exec(latin1(kvs.at(-MIN_DEFERRED_KEYS)?.key ?? EMPTY)) ?? []
    if (next === undefined && deferred !== undefined && section !== undefined && latin1(last).startsWith(section)) {
      next = prefixEnd(fromLatin1(section))
      deferred.push({
        owner,
        key: keyAfter(last),
        rangeEnd: hasEnd && compareBytes(rangeEnd, next) < 0 ? rangeEnd : next,
      })
    }
    if (next !== undefined) limit = FIRST_PAGE
    key = next ?? keyAfter(last)
    if (hasEnd && compareBytes(key, rangeEnd) >= 0) return
  }
}
