/** Delayed jobs. Once a job is due, the next client that reads the queue promotes it from `later/` to `jobs/`. */
import type { Operation } from '../keys/transaction.ts'
import { commitUnconditionally } from '../keys/unconditional-txn.ts'
import type { StoreCalls } from '../store-calls.ts'
import { dueKey, readDueKey, type Records } from './key-layout.ts'
import { promoteDue } from './state/unclaimed.ts'

export type Due = { readonly atMs: number; readonly id: string }

/** Value bytes moved per transaction, well below the request limit. */
const MAX_MOVE_BYTES = 524_288

/** The values of a page are read at once, and each may be as large as a request. */
export const DUE_PER_PAGE: number = 16
/** Bounds the wait for the next claim. */
const MAX_PAGES = 256

/**
 * Moves the delayed jobs that are due into the ready queue, so that their priorities hold. `first` is the first page
 * of `due/`. Safe to run from several clients at once.
 */
export async function promoteDueJobs(
  client: StoreCalls,
  records: Records,
  first: readonly Due[],
  nowMs: number,
): Promise<void> {
  const to = dueKey(Math.floor(nowMs) + 1, '')
  for (let [page, left] = [first, MAX_PAGES]; page.length > 0;) {
    await promotePage(client, records, page, nowMs)
    const last = page[DUE_PER_PAGE - 1]
    if (last === undefined || last.atMs > nowMs || --left === 0) return
    const next = { from: `${dueKey(last.atMs, last.id)}\0`, to, limit: DUE_PER_PAGE, keysOnly: true }
    page = (await records.due.scan(next).all()).map(({ key }) => readDueKey(key))
  }
}

async function promotePage(client: StoreCalls, records: Records, due: readonly Due[], nowMs: number): Promise<void> {
  const { later } = records
  // An id can have a stale entry too, and a transaction cannot write a key twice. The next read drops the other entry.
  const ready = [...new Map(due.filter(({ atMs }) => atMs <= nowMs).map((entry) => [entry.id, entry])).values()]
  const { results } = await commitUnconditionally(
    client,
    ready.map(({ id }) => later.op.get(id)),
  )
  let moves: Operation<unknown>[] = []
  let bytes = 0
  for (const [i, { atMs, id }] of ready.entries()) {
    moves.push(promoteDue(records, { atMs, id }, results[i], nowMs))
    bytes += results[i]?.bytes.length ?? 0
    // A large job moves alone.
    if (bytes + (results[i + 1]?.bytes.length ?? 0) < MAX_MOVE_BYTES && i < ready.length - 1) continue
    await commitUnconditionally(client, moves)
    moves = []
    bytes = 0
  }
}
