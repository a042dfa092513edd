/**
 * Validates a transaction's query at its commit. If the interval has as many entries as were read, and none of their
 * records is newer than the read, they are the same records. That excludes phantoms without consulting the history, which
 * replicas remove at different times. A count is first checked against the change stamps, whatever its size.
 */
import { err, failure, latin1, ok, type Result } from '../../../platform/base/index.ts'
import type { Compare } from '../../../protocol/etcd/index.ts'
import { INDEX_COMPARE, INDEX_COUNT_GUARD, MAX_COMPARED_ENTRIES } from '../../../protocol/wire/index.ts'
import type { IndexCompare } from '../../../protocol/wire/index.ts'
import type { Slice, Work } from '../time-slice.ts'
import { stepsOf, storedMain } from '../version-encoding.ts'
import { PARSED_BYTES_PER_STEP, type FieldIndex, type FieldIndexes } from './field-indexes.ts'
import { IndexScan } from './index-scan.ts'
import { isIntervalOfKeys } from './permitted-entries.ts'

const CHUNK = 128

/** The entries that the compares of one request have scanned. Guards of counts cannot use up the others' limit. */
export type ComparedEntries = { read: number; counted: number }

type Comparing = {
  readonly revision: number
  readonly isLogged: boolean
  readonly slice: () => Slice
  readonly compared: ComparedEntries
}

/**
 * Undefined unless the compare names a built index, and has its keys, for which the caller was authorized. It is then
 * an ordinary compare, as on a server that does not know indexes, so the replicas agree during an upgrade.
 */
export function* indexCompareHolds(
  indexes: FieldIndexes,
  compare: Compare,
  comparing: Comparing,
): Work<Result<boolean> | undefined> {
  if (compare.index === undefined) return undefined
  const guard = INDEX_COUNT_GUARD.decode(compare.index)
  const decoded = guard.ok ? guard : INDEX_COMPARE.decode(compare.index)
  if (!decoded.ok) return undefined
  const read = decoded.value
  const index = indexes.find(read.definition)
  // An older version's restore keeps definitions, but builds none.
  if (index?.phase.type !== 'ready') return undefined
  if (!isIntervalOfKeys(index, compare, read)) return undefined
  const { compared } = comparing
  if (guard.ok) {
    if (index.totals === undefined) return undefined
    const isStamped = index.totals.stampedAfter <= guard.value.revision
    if (isStamped && indexes.stamps.lastChange(index, read) <= guard.value.revision) return ok(true)
    // A conflict, and no error: the next run may find the interval unchanged.
    if (compared.counted + read.count > MAX_COMPARED_ENTRIES) return ok(false)
    compared.counted += read.count
    return yield* hasEntries(indexes, index, { ...read, revision: undefined }, compare, comparing)
  }
  compared.read += read.count
  if (compared.read > MAX_COMPARED_ENTRIES) {
    const limit = `the queries of a transaction that writes match at most ${MAX_COMPARED_ENTRIES} records together`
    return err(failure('invalid-request', `${limit}, not ${compared.read}: narrow them, or give them limits`))
  }
  return yield* hasEntries(indexes, index, read, compare, comparing)
}

function* hasEntries(
  indexes: FieldIndexes,
  index: FieldIndex,
  read: IndexCompare,
  { key }: Compare,
  { revision, isLogged, slice }: Comparing,
): Work<Result<boolean>> {
  const scan = new IndexScan(indexes, index, read, revision, false)
  let count = 0
  while (!scan.isDone() && count <= read.count) {
    // A logged transaction is itself the write in progress, and has changed nothing yet.
    if (slice().left <= 0) yield
    if (!isLogged) while (!indexes.host.isWhole()) yield
    if (index.phase.type !== 'ready' || indexes.hasMoved(latin1(key))) return ok(false)
    const entries = scan.next(Math.min(CHUNK, read.count + 1))
    if (!entries.ok) return entries
    count += entries.value.length
    slice().left -= scan.isDone() ? entries.value.length + 1 : CHUNK
    slice().left -= Math.floor(scan.parsedBytes / PARSED_BYTES_PER_STEP)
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
