/** `skein table list` and `skein table query`. */
import { openStoredTable, parseConditions, type AnyRecord, type TableQuery } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { refuse, usage } from '../exit.ts'
import { isGiven, type Parsed } from '../options.ts'
import { toJson, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table } from '../table.ts'
import { storedTable, withTables } from './stored.ts'

export const DEFAULT_LIMIT = 100
const AGGREGATES = ['sum', 'min', 'max'] as const

function printGrid(output: Output, titles: readonly string[], rows: readonly (readonly unknown[])[]): void {
  const columns = titles.map((title, at) => ({
    title: inOneLine(title),
    right: typeof rows[0]?.[at] === 'number',
    leaveOut: 0,
  }))
  const cellOf = (value: unknown) => ({ text: inOneLine(typeof value === 'string' ? value : toJson(value)) })
  const cells = rows.map((row) => ({ cells: row.map(cellOf) }))
  for (const line of table(output, columns, cells)) output.print(line)
}

const isDenied = (error: unknown): boolean => error instanceof SkeinError && error.code === 'permission-denied'

export async function listTables(_words: readonly string[], parsed: Parsed, output: Output): Promise<number> {
  return withTables(parsed, async ({ space, declarations }) => {
    const tables = []
    for (const declaration of declarations) {
      const query = openStoredTable(space, declaration).query(declaration.perTenant ? parsed.text('tenant') : undefined)
      // A tenant's user sees all declarations, but only its own records.
      const records = await query.count().catch((error: unknown) => (isDenied(error) ? null : Promise.reject(error)))
      tables.push({ ...declaration, records })
    }
    if (output.json) return output.object({ tables })
    if (tables.length === 0) return output.print('no tables')
    const spell = (lists: readonly (readonly string[])[]): string => lists.map((one) => one.join()).join(' ') || '-'
    const rows = tables.map(({ name, records, perTenant, indexes, unique, search }) =>
      [name, records ?? '-', perTenant ? 'yes' : 'no'].concat([indexes, unique, search].map(spell)),
    )
    printGrid(output, ['table', 'records', 'tenants', 'indexes', 'unique', 'search'], rows)
  })
}

export async function queryTable([name = '']: readonly string[], parsed: Parsed, output: Output): Promise<number> {
  const firstGiven = (names: readonly string[]): string | undefined => names.find((one) => isGiven(parsed, one))
  const aggregating = firstGiven(['group-by', ...AGGREGATES])
  const [summing, paging] = [
    aggregating ?? firstGiven(['count']),
    firstGiven(['order-by', 'limit', 'after', 'explain']),
  ]
  if (summing !== undefined && paging !== undefined) usage(`--${summing} reads all matches, so it takes no --${paging}`)
  const range = { limit: parsed.number('limit', 1, 1_000) ?? DEFAULT_LIMIT, after: parsed.text('after') }
  const answer = async (query: TableQuery<AnyRecord>): Promise<void> => {
    if (aggregating !== undefined) return printGroups(query, parsed, output)
    if (parsed.flag('count')) {
      const count = await query.count()
      return output.json ? output.object({ count }) : output.print(`${count}`)
    }
    if (parsed.flag('explain')) {
      const { index, isOrdered, examined } = await query.explain(range)
      if (output.json) return output.object({ index: index ?? null, isOrdered, examined })
      return printGrid(output, ['index', 'ordered', 'examined'], [[index?.join() ?? '-', isOrdered, examined]])
    }
    const page = await query.page(range)
    if (output.json) return output.object(page)
    for (const record of page.records) output.print(inOneLine(JSON.stringify(record)))
    if (page.next !== undefined) output.progress(`skein: there are more: add --after ${page.next}`)
  }
  return withTables(parsed, async (tables) => {
    const [stored, tenant] = [storedTable(tables, name), parsed.text('tenant')]
    await answer(narrowed(stored.adHocQuery(tenant), parsed)).catch((error: unknown) => {
      if (!isDenied(error) || !stored.declaration.perTenant || tenant !== undefined) throw error
      refuse('permission-denied', `this user may not read all tenants of the table ${name}`, 'Name one with --tenant.')
    })
  })
}

function narrowed(all: TableQuery<AnyRecord>, parsed: Parsed): TableQuery<AnyRecord> {
  let query = all
  for (const conditions of parsed.texts('where')) query = query.where(parseConditions(conditions) as never)
  for (const text of parsed.texts('search')) query = query.search(text)
  for (const order of parsed.texts('order-by')) {
    const [, field = order, direction = 'asc'] = /^(.*):(asc|desc)$/s.exec(order) ?? []
    query = query.orderBy(checkedField('order-by', field), direction as 'asc' | 'desc')
  }
  return query
}

/** `a,b` or `total desc` would be one field that no record has, and give a wrong answer without an error. */
function checkedField(option: string, field: string): string {
  if (/^-|[,:]|\s(?:asc|desc)$/i.test(field))
    usage(
      `--${option} takes one field${option === 'order-by' ? ', as in total or total:desc' : ''}; repeat it for more`,
    )
  return field
}

async function printGroups(query: TableQuery<AnyRecord>, parsed: Parsed, output: Output): Promise<void> {
  const fieldsOf = (option: string): string[] => parsed.texts(option).map((field) => checkedField(option, field))
  const aggregation = { by: fieldsOf('group-by'), sum: fieldsOf('sum'), min: fieldsOf('min'), max: fieldsOf('max') }
  const groups: readonly AnyRecord[] = await query.aggregate(aggregation)
  if (output.json) return output.object({ groups })
  const isComputed = (name: string): boolean => AGGREGATES.some((one) => one === name)
  const cellsOf = (group: AnyRecord): (readonly [string, unknown])[] =>
    Object.entries(group).flatMap(([name, value]) =>
      isComputed(name)
        ? Object.entries(value as AnyRecord).map(([field, result]) => [`${name}(${field})`, result] as const)
        : [[name, value] as const],
    )
  if (groups[0] === undefined) return output.print('no matches')
  const titles = cellsOf(groups[0]).map(([title]) => title)
  const rows = groups.map((group) => cellsOf(group).map(([, value]) => value))
  printGrid(output, titles, rows)
}
