/** Lists a space's tables. The route's `place` names the one whose records are shown. */
import type { JSX } from 'preact'
import type { TableDeclaration } from '../../src/client/index.ts'
import { text, utf8 } from '../../src/platform/base/index.ts'
import { Command } from './command.tsx'
import { Breadcrumbs } from './controls.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { PollResult } from './poll-result.tsx'
import { usePoll } from './poll.ts'
import { hrefOf } from './route.ts'
import { READ_MS } from './stale-reads.ts'
import { TableGrid } from './table-grid.tsx'

export function Tables(): JSX.Element {
  const { cluster, route, kind } = usePage()
  const { space } = route
  const name = text(route.place)
  const listing = usePoll(
    async (client, signal) =>
      (kind === 'sharded' ? cluster.sharded(space) : client).tables({ timeoutMs: READ_MS, signal }),
    [],
  )
  return (
    <section>
      {name === '' ? (
        <h1>Tables in {space}</h1>
      ) : (
        <Breadcrumbs parents={[{ name: 'Tables', href: hrefOf({ view: 'tables', space }) }]} here={escapeText(name)} />
      )}
      <PollResult of={listing}>
        {(tables) => {
          if (name === '') return <TableList tables={tables} />
          // Only a listed table is opened, or a link could declare one.
          const chosen = tables.find((table) => table.name === name)
          return chosen ? <TableGrid key={name} declaration={chosen} /> : <p class="empty">There is no such table.</p>
        }}
      </PollResult>
      {name === '' && <Command words={['table', 'list']} space={space} />}
    </section>
  )
}

function TableList({ tables }: { readonly tables: readonly TableDeclaration[] }): JSX.Element {
  const { space } = usePage().route
  if (tables.length === 0) return <p class="empty">No tables. An application declares them, or skein import does.</p>
  const spelled = (lists: TableDeclaration['indexes']): string =>
    escapeText(lists.map((fields) => fields.join(', ')).join('; '))
  return (
    <table>
      <thead>
        <tr>
          <th>Table</th>
          <th>Tenants</th>
          <th>Indexes</th>
          <th>Unique</th>
          <th>Search</th>
        </tr>
      </thead>
      <tbody>
        {tables.map(({ name, perTenant, indexes, unique, search }) => (
          <tr key={name}>
            <th scope="row">
              <a href={hrefOf({ view: 'tables', space, place: utf8(name) })}>
                <bdi>{escapeText(name)}</bdi>
              </a>
            </th>
            <td data-title="Tenants">{perTenant ? 'yes' : 'no'}</td>
            <td data-title="Indexes">{spelled(indexes)}</td>
            <td data-title="Unique">{spelled(unique)}</td>
            <td data-title="Search">{spelled(search)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
