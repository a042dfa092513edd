/** An immutable, sorted table of records in memory, readable like a storage engine. */
import { compareBytes, EMPTY, equalBytes, invariant, labChecksEnabled } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import type { MetadataRecord } from '../../../protocol/wire/index.ts'

type Row = { readonly key: Uint8Array; readonly value: Uint8Array }

export type RecordTable = EngineReader & { readonly rows: readonly Row[] }

export const EMPTY_TABLE: RecordTable = tableOf([])

/** Applies a delta, or replaces all rows with a snapshot's. Returns the new table and the records that differ in it. */
export function updateTable(
  table: RecordTable,
  { isSnapshot, records }: { readonly isSnapshot: boolean; readonly records: readonly MetadataRecord[] },
): { readonly table: RecordTable; readonly changed: readonly MetadataRecord[] } {
  const changed = records.filter(({ key, value }) => {
    const before = table.get(key)
    return before === undefined || value === undefined ? before !== value : !equalBytes(before, value)
  })
  if (isSnapshot) {
    const next = tableOf(records.filter(isRow).sort((a, b) => compareBytes(a.key, b.key)))
    const deleted = table.rows.filter(({ key }) => next.get(key) === undefined)
    return { table: next, changed: [...changed, ...deleted.map(({ key }) => ({ key, value: undefined }))] }
  }
  if (changed.length === 0) return { table, changed }
  const rows = table.rows.slice()
  for (const record of changed) {
    const index = positionIn(rows, record.key)
    const exists = index < rows.length && equalBytes((rows[index] as Row).key, record.key)
    rows.splice(index, Number(exists), ...(isRow(record) ? [record] : []))
  }
  return { table: tableOf(rows), changed }
}

const isRow = (record: MetadataRecord): record is Row => record.value !== undefined

/** The position of the first row at or after `key`. */
function positionIn(rows: readonly Row[], key: Uint8Array): number {
  let [low, high] = [0, rows.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareBytes((rows[middle] as Row).key, key) < 0) low = middle + 1
    else high = middle
  }
  return low
}

function tableOf(rows: readonly Row[]): RecordTable {
  if (labChecksEnabled()) {
    const isSorted = rows.every(({ key }, index) => index === 0 || compareBytes((rows[index - 1] as Row).key, key) < 0)
    invariant(isSorted, 'record-table-sorted')
  }
  const find = (key: Uint8Array): number => positionIn(rows, key)
  return {
    rows,
    get(key) {
      const row = rows[find(key)]
      return row !== undefined && equalBytes(row.key, key) ? row.value : undefined
    },
    scan(start, end, options) {
      invariant(options?.reverse !== true, 'record-table-scans-forward')
      const [first, last] = [find(start), find(end)]
      let index = first - 1
      const moveTo = (next: number): boolean => {
        index = next
        if (index < last) Object.assign(cursor, rows[index])
        return index < last
      }
      const cursor = {
        key: EMPTY,
        value: EMPTY,
        next: () => moveTo(index + 1),
        seek: (key: Uint8Array) => moveTo(Math.max(first, find(key))),
        close: () => undefined,
      }
      return cursor
    },
  }
}
