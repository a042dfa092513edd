/** Imports a file into a table: checks each row, compares all with the table, and only then writes. */
import { join } from 'node:path'
import { forEachConcurrently, type StoredTable } from '../../../client/index.ts'
import { failure, refuse, SkeinError } from '../../../platform/base/index.ts'
import { withTemporaryDirectory } from '../index.ts'
import { byTenant, planImport, type ImportPlan, type PlanTarget, type RowAction } from './import-plan.ts'
import type { SourceRow } from './rows.ts'
import { spoolRows, type Spool, type SpooledRow } from './spool.ts'

type TableImport = PlanTarget & {
  readonly rows: AsyncIterable<SourceRow> | Iterable<SourceRow>
  readonly tenant: string | undefined
  readonly isDryRun: boolean
  /** What the quota leaves, if that is known. */
  freeBytes(): Promise<number | undefined>
}

export type ImportReport = Readonly<Record<RowAction, number>>

/** One transaction of `insertMany`. Several are in flight, and share an fsync. */
const RECORDS_PER_WRITE = 100

export async function importTable(job: TableImport): Promise<ImportReport> {
  const { table, tenant } = job
  // It throws if the table takes no tenant, or not this one.
  table.source(tenant)
  return withTemporaryDirectory('skein-import-', async (directory) => {
    const spool = await spoolRows(job.rows, { declaration: table.declaration, tenant }, join(directory, 'rows'))
    const plan = await planImport(spool, job)
    const freeBytes = (await job.freeBytes()) ?? Infinity
    if (plan.sizeBytes > Math.max(0, freeBytes))
      refuse('quota-exceeded', `the records have ${plan.sizeBytes} bytes, and the quota leaves ${freeBytes}`)
    if (!job.isDryRun) {
      // The first use stores the declaration, also if the file has no rows.
      if (!job.isStored) await table.query(undefined).first()
      await write(spool, plan, table)
    }
    const report = { inserted: 0, replaced: 0, unchanged: 0, kept: 0 }
    for (const action of plan.actions) report[action]++
    return report
  })
}

async function write(spool: Spool, { actions }: ImportPlan, table: StoredTable): Promise<void> {
  for await (const batch of spool.batches()) {
    const writes: (() => Promise<unknown>)[] = []
    for (const [tenant, rows] of byTenant(batch)) {
      const records = table.of(tenant)
      const withAction = (action: RowAction): SpooledRow[] => rows.filter(({ index }) => actions[index] === action)
      const inserted = withAction('inserted').map(({ id, fields }) => Object.assign(fields, { id }))
      for (let at = 0; at < inserted.length; at += RECORDS_PER_WRITE)
        writes.push(async () => records.insertMany(inserted.slice(at, at + RECORDS_PER_WRITE)))
      for (const { id, fields } of withAction('replaced')) writes.push(async () => records.put(id, fields))
    }
    try {
      await forEachConcurrently(writes, async (run) => void (await run()))
    } catch (error) {
      throw error instanceof SkeinError ? interrupted(error, batch) : error
    }
  }
}

function interrupted(error: SkeinError, batch: readonly SpooledRow[]): SkeinError {
  const message = `the import stopped between lines ${batch[0]?.line} and ${batch.at(-1)?.line}: ${error.message}`
  const hint = `${error.hint} Earlier lines are stored. To continue, run the same command again.`
  return new SkeinError({ ...failure(error.code, message), retryable: error.retryable, hint }, { cause: error })
}
