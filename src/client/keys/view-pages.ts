/** Keyset pagination of a plain view, whose cursor is the last key. */
import { compareBytes, refuse, strictText } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { keyAfter, type Bytes, type Interval } from '../base/bytes.ts'
import { shapeOf } from './indexes/conditions.ts'
import type { Page, PageOptions } from './indexes/types.ts'
import type { Entry } from './entry.ts'
import type { Naming, ViewRange } from './operations.ts'
import { createScan, type RangeCall } from './scan.ts'
import type { CallOptions } from '../rpc/index.ts'

/** The part of an interval that a scan reaches after a key. It never grows, whatever the key. */
export function keysAfter(
  naming: Naming,
  interval: Interval,
  after: Bytes | null | undefined,
  reverse: boolean,
): Interval {
  if (after === undefined || after === null) return interval
  const { key, rangeEnd } = interval
  const last = naming.keyOf(after)
  if (!reverse) return compareBytes(last, key) < 0 ? interval : { key: keyAfter(last), rangeEnd }
  // Not `last` as the end: an empty one means a single key, and a zero byte all keys.
  if (compareBytes(last, key) <= 0) return { key: keyAfter(key), rangeEnd: keyAfter(key) }
  const isUnbounded = rangeEnd.length === 1 && rangeEnd[0] === 0
  return isUnbounded || compareBytes(last, rangeEnd) < 0 ? { key, rangeEnd: last } : interval
}

export async function readViewPage<T>(
  range: RangeCall,
  naming: Naming,
  options: ViewRange & PageOptions & CallOptions,
  entryOf: (kv: KeyValue) => Entry<T>,
): Promise<Page<T>> {
  const { limit, reverse, withCount } = shapeOf(options)
  const { timeoutMs, signal } = options
  // A form sends an empty cursor for the first page. No page in reverse has it as its `next`.
  const after = reverse && options.after === '' ? undefined : options.after
  const limits = { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) }
  const whole = naming.intervalOf(options)
  const scan = createScan(
    range,
    keysAfter(naming, whole, after, reverse),
    { ...limits, reverse, limit: limit + 1 },
    entryOf,
  )
  const found = await scan.all()
  const revision = scan.revision ?? 0
  const last = found.length > limit ? found[limit - 1] : undefined
  if (last !== undefined && strictText(last.keyBytes.subarray(naming.prefix.length)) === undefined)
    refuse('invalid-request', 'page needs keys in UTF-8: for binary keys, use scan with after')
  const counted = withCount ? await range({ ...whole, revision, countOnly: true }, limits) : undefined
  return { entries: found.slice(0, limit), next: last?.key, ...(counted && { count: counted.count }), revision }
}
