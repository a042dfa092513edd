/** The table of spaces and object storage: leader, replica placement and availability. Shards are under their space. */
import type { ComponentChildren, JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { SpaceInfo } from '../../src/client/index.ts'
import { formatSize, formatDuration, formatList, movesOf, type Uptime } from '../../src/ops/health/index.ts'
import { compareBytes, EMPTY } from '../../src/platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../src/protocol/wire/index.ts'
import { Badge } from './controls.tsx'
import type { ObjectStorage } from './object-storage.ts'
import {
  columnsFor,
  ReplicaPlacement,
  PlacementLegend,
  type MarkColumns,
  type Placement,
} from './replica-placement.tsx'
import type { ShardSplits } from './shard-splits.ts'
import { Paginated } from './paginated.tsx'
import { byName, escapeBytes, escapeText } from './escape.ts'
import { hrefOf } from './route.ts'
import type { Survey } from './survey.ts'
import { count, perSecond } from './units.ts'
import { Days } from './uptime.tsx'

/** A space with more shards than this shows only those with a problem until it is expanded. */
const FEW_SHARDS = 8
/** With more servers than this, a space replicated everywhere shows "all N servers" instead of names. */
const NAMED = 5

type SpacesProps = {
  readonly survey: Survey
  /** Uptime by space name. Undefined until a server responds. */
  readonly uptimes: ReadonlyMap<string, Uptime> | undefined
  readonly cuts: ShardSplits
}
/** What all rows share. */
type Table = SpacesProps & { readonly columns: MarkColumns | undefined }

export function Spaces(props: SpacesProps): JSX.Element {
  const { spaces, servers, large, objects } = props.survey
  const columns = large
    ? undefined
    : columnsFor(servers.flatMap(({ member: { name } }) => (name === '' ? [] : name)).toSorted(byName))
  const table = { ...props, columns }
  const groups = new Map<string, SpaceInfo[]>()
  for (const space of spaces) {
    const name = space.shard?.of ?? space.name
    groups
      .set(name, groups.get(name) ?? [])
      .get(name)
      ?.push(space)
  }
  return (
    <section class="card">
      <h2>Spaces</h2>
      <Paginated items={[...groups]}>
        {(shown) => (
          <table class="spaces">
            <thead>
              <tr>
                <th>Name</th>
                <th>Kind</th>
                <th>Leader</th>
                <th>
                  {columns?.isNamed === true ? (
                    <Names columns={columns} />
                  ) : (
                    `Replicas on ${large?.servers ?? servers.length} servers`
                  )}
                </th>
                <th>Availability, 90 days</th>
                <th class="number">Data</th>
              </tr>
            </thead>
            <tbody>
              {shown.map(([name, all]) =>
                all[0] !== undefined && all[0].shard === undefined ? (
                  <SpaceRow key={name} table={table} space={all[0]} />
                ) : (
                  <ShardedRows key={name} table={table} name={name} shards={all} />
                ),
              )}
              {objects !== undefined && <ObjectsRow table={table} objects={objects} />}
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
  readonly table: Table
  readonly name: ComponentChildren
  readonly kind: string
  /** Omitted for a sharded space, whose shards each have their own. */
  readonly placement?: Placement
  /** Lines below the replicas. */
  readonly notes?: readonly string[]
  readonly uptime: Uptime | undefined
  readonly size: ComponentChildren
}

function Row({
  table: { columns, survey, uptimes },
  name,
  kind,
  placement,
  notes = [],
  uptime,
  size,
}: RowProps): JSX.Element {
  return (
    <tr class={kind === 'shard' ? 'shard' : undefined}>
      <th scope="row">{name}</th>
      <td data-title="Kind" class="dim">
        {kind}
      </td>
      <td data-title="Leader">{placement && leaderOf(placement)}</td>
      <td data-title="Replicas on">
        {placement && columns && <ReplicaPlacement space={placement} columns={columns} />}
        {placement && (
          <small class={columns?.isNamed === true ? 'narrow' : undefined}>
            {escapeText(placesOf(placement, survey.large?.servers ?? survey.servers.length))}
          </small>
        )}
        {notes.map((note) => (
          <small key={note}>{escapeText(note)}</small>
        ))}
      </td>
      <td data-title="90 days">
        {uptime ? <Days uptime={uptime} /> : uptimes && kind !== 'shard' && <small>not measured yet</small>}
      </td>
      <td data-title="Data" class="number">
        {size}
      </td>
    </tr>
  )
}

function leaderOf({ kind, leader, replicas }: Placement): ComponentChildren {
  if (kind === 'available') return <span class="dim">leaderless</span>
  const name = replicas.find(({ memberId }) => memberId === leader)?.name
  return name === undefined ? <Badge tone="bad">no leader</Badge> : escapeText(name)
}

function SpaceRow({ table, space }: { readonly table: Table; readonly space: SpaceInfo }): JSX.Element {
  const { name, kind, sizeBytes } = space
  return (
    <Row
      table={table}
      name={<a href={hrefOf({ view: kind === 'available' ? 'values' : 'data', space: name })}>{name}</a>}
      kind={kind}
      placement={space}
      notes={troublesOf(table, space)}
      uptime={table.uptimes?.get(name)}
      size={sizeBytes !== undefined && formatSize(sizeBytes)}
    />
  )
}

type ShardedProps = { readonly table: Table; readonly name: string; readonly shards: readonly SpaceInfo[] }

function ShardedRows({ table, name, shards }: ShardedProps): JSX.Element {
  const [chosen, setOpen] = useState<boolean>()
  const isOpen = chosen ?? shards.length <= FEW_SHARDS
  const shown = shards
    .filter((shard) => isOpen || (chosen === undefined && shard.leader === undefined))
    .toSorted((one, other) => compareBytes(one.shard?.from ?? EMPTY, other.shard?.from ?? EMPTY))
  const toggle = (
    <>
      <button type="button" class="disclosure" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {name}
      </button>
      <small>
        <a href={hrefOf({ view: 'data', space: name })}>Browse keys</a>
      </small>
    </>
  )
  const sizeBytes = shards.reduce((sum, shard) => sum + (shard.sizeBytes ?? 0), 0)
  return (
    <>
      <Row
        table={table}
        name={toggle}
        kind={count(shards.length, 'shard')}
        uptime={table.uptimes?.get(name)}
        size={formatSize(sizeBytes)}
      />
      {shown.map((shard) => (
        <Row
          key={shard.name}
          table={table}
          name={<ShardName shard={shard} split={table.cuts.get(shard.name)} />}
          kind="shard"
          placement={shard}
          notes={troublesOf(table, shard)}
          uptime={undefined}
          size={
            <>
              {shard.sizeBytes !== undefined && formatSize(shard.sizeBytes)}
              {shard.writesPerSecond !== undefined && <small>{perSecond(shard.writesPerSecond, ' writes')}</small>}
            </>
          }
        />
      ))}
    </>
  )
}

/** A shard's key range, above the name that commands and logs use for it. */
function ShardName({
  shard: { name, shard },
  split,
}: {
  readonly shard: SpaceInfo
  readonly split: string | undefined
}): JSX.Element {
  const [from, to] = [shard?.from, shard?.to].map((key) => key && escapeBytes(key))
  return (
    <>
      {(from ?? to) !== undefined && (
        <code>
          <bdi>{from ?? 'start'}</bdi> – <bdi>{to ?? 'end'}</bdi>
        </code>
      )}
      <small>{escapeText(split === undefined ? name : `${name}, ${split}`)}</small>
    </>
  )
}

function ObjectsRow({ table, objects }: { readonly table: Table; readonly objects: ObjectStorage }): JSX.Element {
  const { voters, replicas, sizeBytes, isMeasured } = objects
  return (
    <Row
      table={table}
      name={<a href={hrefOf({ view: 'files' })}>Objects</a>}
      kind="S3"
      placement={{ ...objects, kind: 'strong' }}
      notes={voters > replicas.length ? [`${voters - replicas.length} more, not responding`] : []}
      uptime={table.uptimes?.get(OBJECT_METADATA_SPACE)}
      size={sizeBytes > 0 && `${isMeasured ? '' : '≥ '}${formatSize(sizeBytes)}`}
    />
  )
}

function placesOf({ replicas }: Placement, servers: number): string {
  const down = replicas.flatMap(({ name, isAway }) => (isAway === true ? [name] : [])).toSorted(byName)
  const all =
    replicas.length === servers && servers > NAMED
      ? `all ${servers} servers`
      : replicas
          .map(({ name }) => name)
          .toSorted(byName)
          .join(', ')
  return down.length === 0 ? all : `${all} (${formatList(down)} down)`
}

/** Replica moves, and replicas that lag. */
function troublesOf({ survey: { late } }: Table, space: SpaceInfo): readonly string[] {
  const lagging = [...(late.get(space.name) ?? [])].filter(([, lateMs]) => lateMs > 0)
  const moves = movesOf(space)
  return [
    ...(moves === '' ? [] : [moves]),
    ...lagging.map(([name, lateMs]) => `${name} lags by ${formatDuration(lateMs)}`),
  ]
}
