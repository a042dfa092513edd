/** A job's log: one key for each row, and one for the range of their numbers. */
import { text } from '../../platform/base/index.ts'
import { changeJob, requireJob } from './job-store.ts'
import { sortable, type QueueKeys } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { transact, type Transaction } from './transaction.ts'

type Extent = { readonly first: number; readonly next: number }

const NO_ROWS: Extent = { first: 0, next: 0 }

const extentKey = (queue: QueueKeys, id: string): string => `${queue.under('logs', id)}#`
const rowKey = (queue: QueueKeys, id: string, row: number): string => queue.under('logs', id) + sortable(row)

function keepLast(tx: Transaction, queue: QueueKeys, id: string, { first, next }: Extent, rows: number): number {
  const kept = Math.max(first, next - Math.ceil(rows))
  if (kept > first) tx.deleteRange(rowKey(queue, id, first), rowKey(queue, id, kept))
  tx.put(extentKey(queue, id), { first: kept, next })
  return next - kept
}

const limitOf = (keepLogs: number | undefined): number => (keepLogs !== undefined && keepLogs > 0 ? keepLogs : Infinity)

/** Resolves with the number of rows. */
export async function addLog(
  bound: BoundQueue,
  id: string,
  row: unknown,
  keepLogs: number | undefined,
): Promise<number> {
  const { queue } = bound
  return changeJob(bound, id, async (tx) => {
    await requireJob(tx, queue, id, 'addLog')
    const { first, next } = (await tx.get<Extent>(extentKey(queue, id))) ?? NO_ROWS
    tx.put(rowKey(queue, id, next), String(row))
    return keepLast(tx, queue, id, { first, next: next + 1 }, limitOf(keepLogs))
  })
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
