/** What the stored records say about the fields of an import. The command has no schema to ask. */
import type { AnyRecord, StoredTable } from '../../../client/index.ts'
import { MAX_PAGE_RECORDS } from '../../../protocol/wire/index.ts'
import { surveyColumns, type Column } from './columns.ts'
import { refuseLine, type SourceRow } from './rows.ts'

/** `isStored` is false for a table that the import is about to create. */
export type TargetTable = {
  readonly table: StoredTable
  readonly isStored: boolean
  /** That of all rows. */
  readonly tenant?: string | undefined
  readonly replacesRecords?: boolean
}

export const keyFieldsOf = ({ table }: TargetTable): readonly string[] =>
  table.declaration.perTenant ? ['id', 'tenant'] : ['id']

export async function storedColumns(target: TargetTable): Promise<readonly Column[]> {
  async function* pages(): AsyncGenerator<readonly AnyRecord[]> {
    if (!target.isStored) return
    const { table, tenant } = target
    const hasOwnRecords = tenant !== undefined && (await table.query(tenant).first()) !== undefined
    const records: AnyRecord[] = []
    // One scan: in a sharded space each page would open a snapshot, which pauses writes.
    for await (const record of table.query(hasOwnRecords ? tenant : undefined).scan())
      if (records.push(record) === MAX_PAGE_RECORDS) yield records.splice(0)
    yield records
  }
  return surveyColumns(pages(), keyFieldsOf(target))
}

/** For formats with types of their own. No filter on a number would find `"120"`, and a sum over it would fail. */
export async function* withStoredTypes(
  rows: AsyncIterable<SourceRow> | Iterable<SourceRow>,
  target: TargetTable,
  unchecked: readonly string[],
): AsyncGenerator<SourceRow> {
  const exempt = new Set([...keyFieldsOf(target), ...unchecked])
  const columns = (await storedColumns(target)).filter(({ name, isCertain }) => isCertain && !exempt.has(name))
  const types = new Map(
    columns.map(({ name, kind }) => [name, { date: 'string', json: 'object' }[kind as string] ?? kind]),
  )
  for await (const row of rows) {
    for (const [name, value] of Object.entries(row.record)) {
      const type = types.get(name)
      if (type === undefined || value === null || typeof value === type) continue
      const problem = `${name} has the type ${typeof value}, but in the stored records the type ${type}`
      refuseLine(row.line, problem, `Correct it, or allow any value with --type ${name}=json.`)
    }
    yield row
  }
}
