/** The rest of a query's scan, once so many records have changed that its index can no longer give the scan's revision. */
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { comparePositions } from '../ordered-merge.ts'
import { createScan, type RangeCall } from '../scan.ts'
import { positionAmong, type QueryPlan } from './conditions.ts'
import type { IndexSource } from './index-requests.ts'
import { keysOfView } from './scopes.ts'
import { plansOf, type Row, type Selection } from './selection.ts'

type PastRange = { readonly after: string | undefined; readonly reverse: boolean; readonly revision: number }

/** Each pass reads all of the view's records, and keeps the next matches. */
const BYTES_PER_PASS = 32 * 1_048_576
const ROW_OVERHEAD_BYTES = 256

const sizeOf = ({ position, kv }: Row): number => ROW_OVERHEAD_BYTES + position.length + kv.key.length + kv.value.length

export async function* scanPast(
  requests: Pick<IndexSource, 'range'>,
  selection: Selection,
  { after, reverse, revision }: PastRange,
  options: CallOptions,
): AsyncGenerator<KeyValue> {
  const plans = plansOf(selection)
  const keys = keysOfView((plans[0] as QueryPlan).definition)
  const compare = comparePositions(reverse)
  const inOrder = (rows: readonly Row[]): Row[] => rows.toSorted((a, b) => compare(a.position, b.position))
  const range: RangeCall = async (request) => requests.range(request, options)
  for (let start = after; ;) {
    let rows: Row[] = []
    let sizeBytes = 0
    /** The last position of this pass, once it has had to leave rows to the next. */
    let end: string | undefined
    for await (const kv of createScan(range, keys, { revision }, (found) => found)) {
      const position = positionAmong(plans, kv)
      if (position === undefined || (start !== undefined && compare(position, start) <= 0)) continue
      if (end !== undefined && compare(position, end) > 0) continue
      // A record is a view of its whole response, which it would keep in memory.
      const row = { position, kv: { ...kv, key: new Uint8Array(kv.key), value: new Uint8Array(kv.value) } }
      rows.push(row)
      sizeBytes += sizeOf(row)
      if (sizeBytes < 2 * BYTES_PER_PASS) continue
      rows = inOrder(rows)
      while (sizeBytes > BYTES_PER_PASS) sizeBytes -= sizeOf(rows.pop() as Row)
      end = rows.at(-1)?.position
    }
    for (const { kv } of inOrder(rows)) if (selection.accepts?.(kv) !== false) yield kv
    if (end === undefined) return
    start = end
  }
}
