/** Reads the rows of a table that match, within a transaction. */
import type { Tx } from '../index.ts'
import { comparatorOf, matcherOf, type AuthCondition, type AuthOrder, type AuthRow } from './conditions.ts'
import { planLookup, type Lookup } from './plan.ts'
import { keyOfId, type AuthTable } from './tables.ts'

export type RowSelection = {
  readonly where: readonly AuthCondition[]
  readonly order?: AuthOrder | undefined
  /** Default: all. */
  readonly limit?: number
}

/** Called for a selection that may read a whole table. */
export type ScanListener = (table: string, fields: readonly string[]) => void

const SCANNED_PER_PAGE = 1_000

export async function selectRows(
  tx: Tx,
  table: AuthTable,
  { where, order, limit = Infinity }: RowSelection,
  onScan: ScanListener | undefined,
): Promise<readonly AuthRow[]> {
  const lookup = planLookup(table, where, order)
  const isSingleQuery = lookup?.keys.length === 0 && lookup.queries.length === 1
  const isInOrder = order === undefined || (isSingleQuery && lookup.orderedBy === order.field)
  const stopsEarly = where.length === 0 && isInOrder && limit < Infinity
  if (lookup?.isSelective !== true && !stopsEarly)
    onScan?.(
      table.name,
      [...where, ...(order === undefined ? [] : [order])].map(({ field }) => field),
    )

  const reading = {
    matches: matcherOf(where),
    limit: isInOrder ? limit : Infinity,
    reverse: order?.direction === 'desc',
  }
  const rows = await (lookup === undefined ? scan(tx, table, reading) : lookUp(tx, table, lookup, reading))
  return (order === undefined || isInOrder ? rows : rows.toSorted(comparatorOf(order))).slice(0, limit)
}

type Reading = { readonly matches: (row: AuthRow) => boolean; readonly limit: number; readonly reverse: boolean }

async function lookUp(tx: Tx, { view }: AuthTable, { keys, queries }: Lookup, reading: Reading): Promise<AuthRow[]> {
  const { matches, limit, reverse } = reading
  const found = (await tx.getMany(view, keys)).filter((row) => row !== undefined).filter(matches)
  const rows = new Map(found.map((row) => [keyOfId(row['id']), row]))
  for (const query of queries) {
    const matching = query.filter((row) => matches(row as AuthRow))
    for (const { key, value } of await tx.range(matching, { limit, reverse })) rows.set(key, value as AuthRow)
  }
  return [...rows.values()]
}

async function scan(tx: Tx, { view }: AuthTable, { matches, limit }: Reading): Promise<AuthRow[]> {
  const rows: AuthRow[] = []
  let after: string | undefined
  for (let pageSize = Math.min(limit, SCANNED_PER_PAGE); rows.length < limit; pageSize = SCANNED_PER_PAGE) {
    const page = await tx.range(view, { after, limit: pageSize })
    rows.push(...page.map(({ value }) => value).filter(matches))
    if (page.length < pageSize) break
    after = page.at(-1)?.key
  }
  return rows
}
