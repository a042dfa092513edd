/** Compares the rows of an import with the stored records, and decides what to do with each. It writes nothing. */
import { isDeepStrictEqual } from 'node:util'
import { forEachConcurrently, oneOf, type AnyRecord } from '../../../client/index.ts'
import { groupBy } from '../../../platform/base/index.ts'
import { ownField } from './columns.ts'
import { quoted, refuseLine } from './rows.ts'
import type { Spool, SpooledRow } from './spool.ts'
import type { TargetTable } from './stored-columns.ts'
import { UniqueCheck } from './unique-check.ts'

/** What to do with a row whose id is stored with other values. */
export const IF_EXISTING = ['refuse', 'keep', 'replace'] as const
export type IfExisting = (typeof IF_EXISTING)[number]

export type RowAction = 'inserted' | 'replaced' | 'unchanged' | 'kept'

export type ImportPlan = {
  /** By the row's index. */
  readonly actions: readonly RowAction[]
  /** Of the values that it writes. */
  readonly sizeBytes: number
}

export type PlanTarget = TargetTable & { readonly ifExisting: IfExisting }

export const byTenant = (rows: readonly SpooledRow[]): readonly [string | undefined, readonly SpooledRow[]][] => [
  ...groupBy(rows, ({ tenant }) => tenant),
]

export async function planImport(spool: Spool, { table, isStored, ifExisting }: PlanTarget): Promise<ImportPlan> {
  const isEmpty = !isStored || (await table.query(undefined).first()) === undefined
  const checks = table.declaration.unique.map((fields) => new UniqueCheck(fields))
  const actions = Array.from({ length: spool.count }, (): RowAction => 'inserted')
  let sizeBytes = 0
  for await (const batch of spool.batches()) {
    await forEachConcurrently(byTenant(batch), async ([tenant, rows]) => {
      const records = isEmpty ? undefined : table.of(tenant)
      const found = await records
        ?.where({ id: oneOf(...rows.map(({ id }) => id)) })
        .scan()
        .all()
      const stored = new Map<unknown, AnyRecord>(found?.map((record) => [record.id, record]))
      for (const row of rows) actions[row.index] = actionOf(row, stored.get(row.id), ifExisting)
      const written = rows.filter(({ index }) => actions[index] === 'inserted' || actions[index] === 'replaced')
      for (const { id, fields } of written) sizeBytes += id.length + Buffer.byteLength(JSON.stringify(fields))
      for (const check of checks) await check.check(written, stored, records)
    })
  }
  return { actions, sizeBytes }
}

function actionOf(
  { line, tenant, id, fields }: SpooledRow,
  stored: AnyRecord | undefined,
  ifExisting: IfExisting,
): RowAction {
  if (stored === undefined) return 'inserted'
  // A schema may store these parts of the key in the value too.
  const isKey = (name: string): boolean => name === 'id' || (name === 'tenant' && tenant !== undefined)
  const differing = [...Object.keys(fields), ...Object.keys(stored)].find(
    (name) => !isKey(name) && !isDeepStrictEqual(ownField(fields, name), ownField(stored, name)),
  )
  if (differing === undefined) return 'unchanged'
  if (ifExisting !== 'refuse') return ifExisting === 'keep' ? 'kept' : 'replaced'
  const hint = 'Choose what happens to such records, with --existing keep or --existing replace.'
  return refuseLine(line, `the record ${quoted(id)} is stored with another ${differing}`, hint)
}
