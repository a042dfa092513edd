/**
 * Lists the queues in a store by recognising their keys, which also works on etcd. Skips each of a queue's sub-prefixes
 * (`jobs/`, say) after its first key, and reads all other keys without their values.
 */
import { compareBytes, EMPTY, latin1, text } from '../../../platform/base/index.ts'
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
  { key: first, rangeEnd }: Interval,
  options: CallOptions,
  minNameBytes = 0,
): Promise<readonly string[]> {
  const names = new Set<string>()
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
      const { length } = plain ?? delayed ?? ''
      if (length >= minNameBytes) names.add(text(kv.key.subarray(0, length)))
      next = prefixEnd(kv.key.subarray(0, section.length - 1))
      limit = FIRST_PAGE
      break
    }
    const last = kvs.at(-1)
    if (next === undefined && (!more || last === undefined)) return [...names]
    key = next ?? keyAfter(last?.key ?? EMPTY)
    if (hasEnd && compareBytes(key, rangeEnd) >= 0) return [...names]
  }
}
