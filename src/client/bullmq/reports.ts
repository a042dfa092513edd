/**
 * A job's progress, log rows and data. Processors report these far faster than a quorum commits, and often without an
 * `await`, so the reports that wait for their turn share a commit. Each keeps its event and its result.
 */
import type { JobProgress } from 'bullmq'
import type { CallOrder } from './call-order.ts'
import { changeJob, loadJob, updateJob } from './job-store.ts'
import { appendLogs, type LogRow } from './logs.ts'
import type { BoundQueue } from './session.ts'

/** `type` is BullMQ's name for the command. */
export type Report =
  | { readonly type: 'updateProgress' | 'updateData'; readonly json: string }
  | ({ readonly type: 'addLog' } & LogRow)

/** The length of the log after each of its new rows. Undefined if there is no such job. */
type Committed = ReadonlyMap<LogRow, number> | undefined
type Batch = { readonly reports: Report[]; readonly committed: Promise<Committed>; length: number }

/** A log row takes one of a transaction's operations. */
const MAX_REPORTS = 1_000
/** In UTF-16 units of up to three bytes. Progress is written twice, and the job may take 1 of a request's 1.5 MiB. */
const MAX_LENGTH = 75_000

export class Reports {
  readonly #order: CallOrder
  /** By job key, the last batch whose commit has not begun. */
  readonly #open = new Map<string, Batch>()

  constructor(order: CallOrder) {
    this.#order = order
  }

  /** Resolves after the commit; for a log row, with the number of rows. */
  async add(bound: BoundQueue, id: string, report: Report): Promise<number> {
    const key = bound.queue.native('jobs', id)
    const length = key.length + JSON.stringify(report).length
    const batch = this.#joinable(key, length) ?? this.#begin(bound, id, key)
    batch.reports.push(report)
    batch.length += length
    const rowCounts = await batch.committed
    if (rowCounts === undefined) throw bound.session.wording.error('noJob', { jobId: id, command: report.type })
    return report.type === 'addLog' ? (rowCounts.get(report) as number) : 0
  }

  #joinable(key: string, length: number): Batch | undefined {
    const batch = this.#open.get(key)
    // A report must not overtake a call that was made since, such as `clearLogs`.
    if (batch === undefined || !this.#order.isLast(key, batch.committed)) return undefined
    return batch.reports.length < MAX_REPORTS && batch.length + length <= MAX_LENGTH ? batch : undefined
  }

  #begin(bound: BoundQueue, id: string, key: string): Batch {
    const reports: Report[] = []
    const close = (): readonly Report[] => {
      if (this.#open.get(key)?.reports === reports) this.#open.delete(key)
      return reports
    }
    const committed = this.#order.onKeys([key], async () => commitReports(bound, id, close).finally(close))
    const batch = { reports, committed, length: 0 }
    this.#open.set(key, batch)
    return batch
  }
}

async function commitReports(bound: BoundQueue, jobId: string, close: () => readonly Report[]): Promise<Committed> {
  const { queue } = bound
  return changeJob(bound, jobId, async (tx) => {
    const reports = close()
    const job = await loadJob(tx, queue, jobId)
    if (job === undefined) return undefined
    // A job in steps keeps its position in its data.
    tx.isClaimed = job.state === 'active' && reports.some(({ type }) => type === 'updateData')
    const rows: LogRow[] = []
    const fields: { progress?: JobProgress; data?: unknown } = {}
    for (const report of reports) {
      if (report.type === 'addLog') rows.push(report)
      else if (report.type === 'updateData') fields.data = JSON.parse(report.json)
      else {
        fields.progress = JSON.parse(report.json) as JobProgress
        tx.emit(queue, { event: 'progress', jobId, data: report.json })
      }
    }
    if (rows.length < reports.length) updateJob(tx, job, fields)
    return appendLogs(tx, job, rows)
  })
}
