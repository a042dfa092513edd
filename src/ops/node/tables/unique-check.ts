/** Finds the rows of an import that the servers would reject for a unique field, before any is written. */
import { oneOf, type AnyRecord, type IndexScalar, type Table } from '../../../client/index.ts'
import { indexedValue, parseField, type FieldPath } from '../../../protocol/wire/index.ts'
import { quoted, refuseLine } from './rows.ts'
import type { SpooledRow } from './spool.ts'

type Claim = { readonly row: SpooledRow; readonly values: readonly IndexScalar[] }

const CLAIMS_PER_QUERY = 1_000

export class UniqueCheck {
  readonly #fields: readonly string[]
  readonly #paths: readonly FieldPath[]
  readonly #name: string
  /** By tenant and values. */
  readonly #lines = new Map<string, number>()

  constructor(fields: readonly string[]) {
    this.#fields = fields
    this.#paths = fields.flatMap((field) => parseField(field) ?? [])
    this.#name = this.#paths.map(({ name }) => name).join(', ')
  }

  /** The rows are one tenant's, and `stored` has the records that they replace. Without `table`, it is empty. */
  async check(
    rows: readonly SpooledRow[],
    stored: ReadonlyMap<unknown, AnyRecord>,
    table: Table<AnyRecord> | undefined,
  ): Promise<void> {
    const claims = rows.flatMap((row) => this.#addedBy(row, stored.get(row.id)))
    for (const { row, values } of claims) {
      const key = JSON.stringify([row.tenant, values])
      const earlier = this.#lines.get(key)
      if (earlier !== undefined) refuseLine(row.line, `line ${earlier} has the same ${this.#name}, which is unique`)
      this.#lines.set(key, row.line)
    }
    if (table === undefined) return
    for (let at = 0; at < claims.length; at += CLAIMS_PER_QUERY)
      await this.#checkStored(claims.slice(at, at + CLAIMS_PER_QUERY), table)
  }

  /** A record may keep a value that it shares since before the constraint. */
  #addedBy(row: SpooledRow, replaced: AnyRecord | undefined): readonly Claim[] {
    for (const path of this.#paths) {
      const value = indexedValue(row.fields, path) ?? null
      const isList = path.isArray && Array.isArray(value)
      if ((isList ? value : [value]).some((one) => typeof one === 'object' && one !== null))
        refuseLine(row.line, `the unique field ${path.name} has an object or a list, which cannot be compared`)
    }
    const kept = new Set(this.#valuesOf(replaced ?? {}).map((values) => JSON.stringify(values)))
    const added = this.#valuesOf(row.fields).filter(
      (values) => replaced === undefined || !kept.has(JSON.stringify(values)),
    )
    return added.map((values) => ({ row, values }))
  }

  /** One list for each element of an array, and none if a field is null or missing. */
  #valuesOf(record: AnyRecord): readonly (readonly IndexScalar[])[] {
    let lists: readonly (readonly IndexScalar[])[] = [[]]
    for (const path of this.#paths) {
      const value = indexedValue(record, path)
      const elements: readonly unknown[] = path.isArray && Array.isArray(value) ? value : [value]
      const scalars = [...new Set(elements)].filter((one) => one !== undefined && typeof one !== 'object')
      lists = lists.flatMap((list) => scalars.map((scalar) => list.concat(scalar as IndexScalar)))
    }
    return lists
  }

  async #checkStored(claims: readonly Claim[], table: Table<AnyRecord>): Promise<void> {
    const rows = new Map(claims.map(({ row, values }) => [JSON.stringify(values), row]))
    const conditions = this.#fields.map((field, at) => [
      field,
      oneOf(...claims.map(({ values }) => values[at] ?? null)),
    ])
    for await (const holder of table.where(Object.fromEntries(conditions) as never).scan()) {
      for (const values of this.#valuesOf(holder)) {
        const row = rows.get(JSON.stringify(values))
        if (row !== undefined)
          refuseLine(row.line, `the stored record ${quoted(holder.id)} has the same ${this.#name}, which is unique`)
      }
    }
  }
}
