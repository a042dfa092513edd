/** The table of spaces: leader, replica placement, replication lag and replica moves. */
import type { JSX } from 'preact'
import type { SpaceInfo } from '../../src/client/index.ts'
import { formatSize, formatDuration, movesOf, type Uptime } from '../../src/ops/health/index.ts'
import { columnsFor, ReplicaPlacement, PlacementLegend, type MarkColumns } from './replica-placement.tsx'
import type { ShardSplits } from './shard-splits.ts'
import { Paginated } from './paginated.tsx'
import { byName, escapeText } from './escape.ts'
import { hrefOf } from './route.ts'
import type { Survey } from './survey.ts'
import { perSecond } from './units.ts'
import { Days } from './uptime.tsx'

type SpacesProps = {
  readonly survey: Survey
  /** Uptime by space name. Undefined until a server responds. */
  readonly uptimes: ReadonlyMap<string, Uptime> | undefined
  readonly cuts: ShardSplits
}

export function Spaces({ survey: { spaces, late, servers }, uptimes, cuts }: SpacesProps): JSX.Element {
  const columns = columnsFor(servers.flatMap(({ member: { name } }) => (name === '' ? [] : name)).toSorted(byName))
  return (
    <section>
      <h2>Spaces</h2>
      <Paginated items={spaces}>
        {(shown) => (
          <table>
            <thead>
              <tr>
                <th>Name</th>
                <th>Led by</th>
                <th>
                  {columns?.isNamed === true ? <Names columns={columns} /> : `Replicas on ${servers.length} servers`}
                </th>
                {uptimes !== undefined && <th>90 days</th>}
                <th class="number">Data</th>
              </tr>
            </thead>
            <tbody>
              {shown.map((space) => (
                <Row
                  key={space.name}
                  space={space}
                  late={late.get(space.name) ?? new Map()}
                  servers={servers.length}
                  columns={columns}
                  uptimes={uptimes}
                  cut={cuts.get(space.name)}
                />
              ))}
            </tbody>
          </table>
        )}
      </Paginated>
      {columns !== undefined && <PlacementLegend />}
    </section>
  )
}

function Names({ columns: { names, width } }: { readonly columns: MarkColumns }): JSX.Element {
  return (
    <span class="copies" style={{ gridAutoColumns: `${width}px` }}>
      {names.map((name) => (
        <span key={name}>{escapeText(name)}</span>
      ))}
    </span>
  )
}

type RowProps = {
  readonly space: SpaceInfo
  readonly late: ReadonlyMap<string, number>
  readonly servers: number
  readonly columns: MarkColumns | undefined
  readonly uptimes: ReadonlyMap<string, Uptime> | undefined
  /** For a shard, a description of the split that created it. */
  readonly cut: string | undefined
}

function Row({ space, late, servers, columns, uptimes, cut }: RowProps): JSX.Element {
  const uptime = uptimes?.get(space.name)
  const { name, kind, leader, sizeBytes, part, writesPerSecond } = space
  const isAvailable = kind === 'available'
  const led = space.copies.find(({ memberId }) => memberId === leader)?.name
  const moves = movesOf(space)
  const isBad = !isAvailable && led === undefined
  return (
    <tr class={isBad ? 'bad' : undefined}>
      <th scope="row">
        <a href={hrefOf({ view: isAvailable ? 'values' : 'data', space: name })}>{name}</a>
        {cut !== undefined && <small>{escapeText(cut)}</small>}
      </th>
      <td data-title="Led by">{isAvailable ? 'each replica' : escapeText(led ?? 'nobody')}</td>
      <td data-title="Replicas on">
        {columns !== undefined && <ReplicaPlacement space={space} columns={columns} />}
        <small class={columns?.isNamed === true ? 'narrow' : undefined}>{escapeText(placesOf(space, servers))}</small>
        {moves !== '' && <small>{escapeText(moves)}</small>}
        {space.copies
          .flatMap((copy) => troubleOf(copy, late.get(copy.name)))
          .map((text) => (
            <small key={text}>{escapeText(text)}</small>
          ))}
      </td>
      {uptimes !== undefined && <td data-title="90 days">{uptime && <Days uptime={uptime} />}</td>}
      <td data-title="Data" class="number">
        {sizeBytes !== undefined && formatSize(sizeBytes)}
        {part !== undefined && writesPerSecond !== undefined && <small>{perSecond(writesPerSecond)}</small>}
      </td>
    </tr>
  )
}

/** With more servers than this, a space replicated everywhere shows "all N servers" instead of names. */
const NAMED = 5

function placesOf({ copies }: SpaceInfo, servers: number): string {
  if (copies.length === servers && servers > NAMED) return `all ${servers} servers`
  return copies
    .map(({ name }) => name)
    .toSorted(byName)
    .join(', ')
}

function troubleOf({ name, isAway }: SpaceInfo['copies'][number], lateMs = 0): readonly string[] {
  return [
    ...(isAway === true ? [`${name} is away`] : []),
    ...(lateMs > 0 ? [`${name} has lacked changes for ${formatDuration(lateMs)}`] : []),
  ]
}
