/**
 * Lists the queues in a store by recognising their keys, which also works on etcd. Skips each of a queue's sub-prefixes
 * (`jobs/`, say) after its first key, and reads all other keys without their values. Sub-prefixes that prove no queue
 * (`about/`, say) are put off once they fill a large page, and read in the end only if they are not a queue's.
 */
import { compareBytes, EMPTY, fromLatin1, latin1, text } from '../../../platform/base/index.ts'
import { keyAfter, prefixEnd, prefixInterval, toBytes, type Bytes, type Interval } from '../../bytes.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { CallOptions } from '../../rpc/index.ts'

/** The options of `queues`. */
export type QueuesOptions = CallOptions & {
  /** Lists only queues whose names have this prefix. Without it, every key in the store is scanned. */
  readonly prefix?: Bytes
}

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
  await findQueues(client, range, options, { firstKeys, deferred })
  for (const rest of deferred) if (!firstKeys.has(rest.owner)) await findQueues(client, rest, options, { firstKeys })
  const found = [...firstKeys].filter(([name]) => name.length >= minNameBytes)
  return found.toSorted(([, a], [, b]) => compareBytes(a, b)).map(([name]) => text(fromLatin1(name)))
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
