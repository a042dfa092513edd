/**
 * Validates a transaction's query at its commit. If the interval has as many entries as were read, and none of their
 * records is newer than the read, they are the same records. That excludes phantoms without consulting the history, which
 * replicas remove at different times.
 */
import { equalBytes, err, failure, ok, type Result } from '../../../platform/base/index.ts'
import type { Compare } from '../../../protocol/etcd/index.ts'
import { INDEX_COMPARE, indexedKeys, MAX_COMPARED_ENTRIES } from '../../../protocol/wire/index.ts'
import type { Slice, Work } from '../time-slice.ts'
import { stepsOf, storedMain } from '../version-encoding.ts'
import type { FieldIndexes } from './field-indexes.ts'
import { IndexScan } from './index-scan.ts'

const CHUNK = 128

type Comparing = {
  readonly revision: number
  readonly isLogged: boolean
  readonly slice: () => Slice
  /** Adds to the entries that the whole request compares, and returns their number. */
  readonly addCompared: (count: number) => number
}

/**
 * Undefined unless the compare names a built index, and has its keys, for which the caller was authorized. It is then
 * an ordinary compare, as on a server that does not know indexes, so the replicas agree during an upgrade.
 */
export function* indexCompareHolds(
  indexes: FieldIndexes,
  compare: Compare,
  { revision, isLogged, slice, addCompared }: Comparing,
): Work<Result<boolean> | undefined> {
  const decoded = compare.index && INDEX_COMPARE.decode(compare.index)
  if (decoded?.ok !== true) return undefined
  const read = decoded.value
  const index = indexes.find(read.definition)
  const { key, rangeEnd } = indexedKeys(read.definition.prefix)
  // An older version's restore keeps definitions, but builds none.
  if (index?.phase.type !== 'ready') return undefined
  if (!equalBytes(key, compare.key) || !equalBytes(rangeEnd, compare.rangeEnd)) return undefined
  const compared = addCompared(read.count)
  if (compared > MAX_COMPARED_ENTRIES) {
    const limit = `the queries of a transaction that writes match at most ${MAX_COMPARED_ENTRIES} records together`
    return err(failure('invalid-request', `${limit}, not ${compared}: narrow them, or give them limits`))
  }
  const scan = new IndexScan(indexes, index, read, revision, false)
  let count = 0
  while (!scan.isDone() && count <= read.count) {
    // A logged transaction is itself the write in progress, and has changed nothing yet.
    if (slice().left <= 0) yield
    if (!isLogged) while (!indexes.host.isWhole()) yield
    if (index.phase.type !== 'ready') return ok(false)
    const entries = scan.next(Math.min(CHUNK, read.count + 1))
    if (!entries.ok) return entries
    count += entries.value.length
    slice().left -= scan.isDone() ? entries.value.length + 1 : CHUNK
    if (read.revision === undefined) continue
    for (const entry of entries.value) {
      const stored = scan.versionOf(entry)
      if (stored === undefined || storedMain(stored) > read.revision) return ok(false)
      slice().left -= stepsOf(stored)
      if (slice().left <= 0) yield
    }
  }
  return ok(count === read.count)
}
