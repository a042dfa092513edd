/** A page of a table's records as a grid, with the filters of `skein table query`. */
import type { JSX } from 'preact'
import { openStoredTable, parseConditions, type AnyRecord, type TableDeclaration } from '../../src/client/index.ts'
import { concatBytes, fromLatin1, refuse, SkeinError, utf8 } from '../../src/platform/base/index.ts'
import { escapeName, parseField, recordsPrefixOf } from '../../src/protocol/wire/index.ts'
import { Command } from './command.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { PollResult } from './poll-result.tsx'
import { usePoll } from './poll.ts'
import { hrefWith, PageLinks, QueryForm } from './query-form.tsx'
import { hrefOf } from './route.ts'
import { count } from './units.ts'

const PAGE_SIZE = 50
const MAX_COLUMNS = 40
const MAX_CELL_LENGTH = 80
/** A query without an index reads the whole table. */
const QUERY_MS = 30_000

type Props = { readonly declaration: TableDeclaration }

export function TableGrid({ declaration }: Props): JSX.Element {
  const { route, kind } = usePage()
  const { tenant = '', where = '', search = '', order = '', direction = 'asc' } = route.query ?? {}
  const fields = [
    ...(declaration.perTenant ? [{ name: 'tenant', label: 'Tenant', placeholder: 'Tenant' }] : []),
    { name: 'where', label: 'Conditions in JSON', placeholder: '{"status":"open","total":{"gte":100}}' },
    ...(declaration.search.length > 0 ? [{ name: 'search', label: 'Words', placeholder: 'Words' }] : []),
  ]
  const given = { tenant, where, search, 'order-by': order && `${order}:${direction}` }
  const options = Object.entries(given).flatMap(([name, value]) =>
    value === '' ? [] : [[`--${name}`, value] as const],
  )
  return (
    <>
      <QueryForm fields={fields} />
      {/* A read across shards pauses their writes, so it must not be polled. */}
      {kind === 'sharded' && declaration.perTenant && tenant === '' ? (
        <p class="empty">The tenants are in different shards. Enter the name of one.</p>
      ) : (
        <Records declaration={declaration} />
      )}
      <Command
        words={['table', 'query']}
        space={route.space}
        keys={[utf8(declaration.name)]}
        options={options}
        takesHex={false}
      />
    </>
  )
}

function Records({ declaration }: Props): JSX.Element {
  const { cluster, route, kind } = usePage()
  const { tenant, where = '', search, order, direction, after } = route.query ?? {}
  const page = usePoll(
    async (client, signal) => {
      const table = openStoredTable(kind === 'sharded' ? cluster.sharded(route.space) : client, declaration)
      let query = table.adHocQuery(tenant).where(parseConditions(where) as never)
      if (search !== undefined) query = query.search(search)
      if (order !== undefined) query = query.orderBy(order, direction === 'desc' ? 'desc' : 'asc')
      return query
        .page({ limit: PAGE_SIZE, after, count: true, timeoutMs: QUERY_MS, signal })
        .catch((error: unknown) => {
          const isDenied = error instanceof SkeinError && error.code === 'permission-denied'
          if (!isDenied || !declaration.perTenant || tenant !== undefined) throw error
          return refuse('permission-denied', 'you may not read all tenants: enter the name of yours')
        })
    },
    [JSON.stringify(route.query)],
  )
  return (
    <PollResult of={page}>
      {({ records, next, count: matches = 0 }) => (
        <>
          <p class="dim" role="status">
            {matches === 0 ? 'No record matches.' : count(matches, 'record')}
          </p>
          {records.length > 0 && <Grid declaration={declaration} records={records} />}
          <PageLinks next={next} />
        </>
      )}
    </PollResult>
  )
}

function Grid({ declaration, records }: Props & { readonly records: readonly AnyRecord[] }): JSX.Element {
  const { space, query } = usePage().route
  const keyFields = declaration.perTenant && query?.['tenant'] === undefined ? ['id', 'tenant'] : ['id']
  const names = [...new Set([...keyFields, ...records.flatMap((record) => Object.keys(record))])]
  const columns = names.slice(0, MAX_COLUMNS)
  const hrefOfRecord = (record: AnyRecord): string => {
    const tenant = declaration.perTenant ? (query?.['tenant'] ?? String(record['tenant'])) : ''
    const place = fromLatin1(recordsPrefixOf(escapeName(tenant), escapeName(declaration.name)))
    return hrefOf({ view: 'data', space, place, item: concatBytes([place, utf8(String(record['id']))]) })
  }
  const valuesOf = (name: string): readonly unknown[] => records.map((record) => fieldIn(record, name))
  return (
    <div class="grid" role="region" aria-label="Records" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((name) => (
              <Heading key={name} name={name} values={valuesOf(name)} />
            ))}
          </tr>
        </thead>
        <tbody>
          {records.map((record) => (
            <tr key={hrefOfRecord(record)}>
              <th scope="row">
                <a href={hrefOfRecord(record)}>
                  <bdi>{shortened(String(record['id']))}</bdi>
                </a>
              </th>
              {columns.slice(1).map((name) => (
                <Cell key={name} name={name} value={fieldIn(record, name)} />
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {names.length > columns.length && <p class="dim">Open a record to see its other fields.</p>}
    </div>
  )
}

const fieldIn = (record: AnyRecord, name: string): unknown => (Object.hasOwn(record, name) ? record[name] : undefined)

const shortened = (text: string): string =>
  escapeText(text.length > MAX_CELL_LENGTH ? `${text.slice(0, MAX_CELL_LENGTH)}…` : text)

function Heading({ name, values }: { readonly name: string; readonly values: readonly unknown[] }): JSX.Element {
  const { route } = usePage()
  const direction = route.query?.['order'] === name ? (route.query['direction'] ?? 'asc') : undefined
  const title = <bdi>{shortened(name) || '(no name)'}</bdi>
  // A query would read a dot or a bracket in the name as a path.
  const canOrder = parseField(name)?.steps[0] === name && values.every((value) => !(value instanceof Object))
  return (
    <th
      class={values.some((value) => typeof value === 'number') ? 'number' : undefined}
      aria-sort={direction === undefined ? undefined : direction === 'desc' ? 'descending' : 'ascending'}
    >
      {canOrder ? (
        <a href={hrefWith(route, { order: name, direction: direction === 'asc' ? 'desc' : '' })}>{title}</a>
      ) : (
        title
      )}
    </th>
  )
}

function Cell({ name, value }: { readonly name: string; readonly value: unknown }): JSX.Element {
  return (
    <td data-title={shortened(name)} class={typeof value === 'number' ? 'number' : undefined}>
      {typeof value === 'string' ? (
        <bdi>{shortened(value)}</bdi>
      ) : (
        value !== undefined && <code>{shortened(JSON.stringify(value))}</code>
      )}
    </td>
  )
}
