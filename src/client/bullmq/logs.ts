/** A job's log: one key for each row, and one for the range of their numbers. */
import { text } from '../../platform/base/index.ts'
import { changeJob, type JobName } from './job-store.ts'
import { sortable, type QueueKeys } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { transact, type Transaction } from './transaction.ts'

type Extent = { readonly first: number; readonly next: number }

export type LogRow = { readonly row: string; readonly keepLogs: number | undefined }

const NO_ROWS: Extent = { first: 0, next: 0 }

const extentKey = (queue: QueueKeys, id: string): string => `${queue.under('logs', id)}#`
const rowKey = (queue: QueueKeys, id: string, row: number): string => queue.under('logs', id) + sortable(row)

function keepLast(tx: Transaction, queue: QueueKeys, id: string, { first, next }: Extent, rows: number): void {
  const kept = Math.max(first, next - Math.ceil(rows))
  if (kept > first) tx.deleteRange(rowKey(queue, id, first), rowKey(queue, id, kept))
  tx.put(extentKey(queue, id), { first: kept, next })
}

const limitOf = (keepLogs: number | undefined): number => (keepLogs !== undefined && keepLogs > 0 ? keepLogs : Infinity)

/** Resolves with the length of the log after each row. */
export async function appendLogs(
  tx: Transaction,
  { queue, id }: JobName,
  rows: readonly LogRow[],
): Promise<ReadonlyMap<LogRow, number>> {
  const counts = new Map<LogRow, number>()
  if (rows.length === 0) return counts
  const { first, next } = (await tx.get<Extent>(extentKey(queue, id))) ?? NO_ROWS
  let count = next - first
  for (const row of rows) {
    count = Math.min(count + 1, Math.ceil(limitOf(row.keepLogs)))
    counts.set(row, count)
  }
  // A transaction cannot both write and delete a key, so a row that a later one displaces is not written.
  const firstKept = next + rows.length - count
  for (const [i, { row }] of rows.entries()) if (next + i >= firstKept) tx.put(rowKey(queue, id, next + i), row)
  keepLast(tx, queue, id, { first, next: next + rows.length }, count)
  return counts
}

export async function clearLogs(bound: BoundQueue, id: string, keepLogs: number | undefined): Promise<void> {
  const { queue } = bound
  await changeJob(bound, id, async (tx) => {
    const extent = await tx.get<Extent>(extentKey(queue, id))
    if (extent === undefined) return
    if (keepLogs) keepLast(tx, queue, id, extent, limitOf(keepLogs))
    else tx.deletePrefix(queue.under('logs', id))
  })
}

export async function readLogs(
  { session, queue }: BoundQueue,
  id: string,
  { start, end, isAscending }: { readonly start: number; readonly end: number; readonly isAscending: boolean },
): Promise<{ logs: string[]; count: number }> {
  return transact(session, async (tx) => {
    const { first, next } = (await tx.get<Extent>(extentKey(queue, id))) ?? NO_ROWS
    const count = next - first
    const from = Math.max(0, start < 0 ? count + start : start)
    const to = Math.min(count, (end < 0 ? count + end : end) + 1)
    if (from >= to) return { logs: [], count }
    const [low, high] = isAscending ? [first + from, first + to] : [next - to, next - from]
    const range = { key: rowKey(queue, id, low), rangeEnd: rowKey(queue, id, high) }
    const rows = await session.client.scan({ ...range, revision: tx.revision, reverse: !isAscending }).all()
    return { logs: rows.map(({ value }) => JSON.parse(text(value)) as string), count }
  })
}
