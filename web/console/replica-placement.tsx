/** Draws the replica placement of a space: one column per server, one shape per state (leader, replica, down). */
import type { JSX } from 'preact'
import type { SpaceInfo } from '../../src/client/index.ts'
import { escapeText } from './escape.ts'

export type Placement = Pick<SpaceInfo, 'kind' | 'leader'> & {
  readonly replicas: readonly Pick<SpaceInfo['replicas'][number], 'memberId' | 'name' | 'isAway'>[]
}

type Mark = 'leads' | 'copy' | 'away' | 'none'
const LABELS: { readonly [State in Mark]: string } = {
  leads: 'leads',
  copy: 'has a replica',
  away: 'is down',
  none: 'has none',
}

/** Limits on server count and name length for the names to fit as column headers. */
const MAX_NAMED_SERVERS = 9
const MAX_NAME_LENGTH = 4
/** With more servers than this, the placement is not drawn. */
const MAX_MARKS = 60

export type MarkColumns = { readonly names: readonly string[]; readonly width: number; readonly isNamed: boolean }

export function columnsFor(names: readonly string[]): MarkColumns | undefined {
  const isNamed = names.length <= MAX_NAMED_SERVERS && names.every((name) => name.length <= MAX_NAME_LENGTH)
  return names.length > MAX_MARKS ? undefined : { names, width: isNamed ? 34 : 12, isNamed }
}

function markOf({ replicas, leader, kind }: Placement, name: string): Mark {
  const copy = replicas.find((replica) => replica.name === name)
  if (copy === undefined) return 'none'
  if (copy.isAway === true) return 'away'
  return copy.memberId === leader && kind !== 'available' ? 'leads' : 'copy'
}

export function ReplicaPlacement({
  space,
  columns,
}: {
  readonly space: Placement
  readonly columns: MarkColumns
}): JSX.Element {
  const { names, width } = columns
  const marks = names.map((name) => markOf(space, name))
  const labels = names.flatMap((name, i) => (marks[i] === 'none' ? [] : `${name} ${LABELS[marks[i] ?? 'none']}`))
  return (
    <svg
      class="copies"
      viewBox={`0 0 ${names.length * width} 16`}
      width={names.length * width}
      role="img"
      aria-label={escapeText(labels.join(', '))}
    >
      {marks.map((mark, i) => (
        <g key={names[i]} transform={`translate(${(i + 0.5) * width} 8)`}>
          <Sign mark={mark} />
        </g>
      ))}
    </svg>
  )
}

function Sign({ mark }: { readonly mark: Mark }): JSX.Element {
  if (mark === 'away') return <path class="away" d="M-4-4 4 4M-4 4 4-4" />
  return <circle class={mark} r={mark === 'leads' ? 5.5 : mark === 'copy' ? 3.5 : 0.9} />
}

export function PlacementLegend(): JSX.Element {
  return (
    <p class="legend">
      {(['leads', 'copy', 'away', 'none'] as const).map((mark) => (
        <span key={mark}>
          <svg class="copies" viewBox="-7 -8 14 16" width="14" aria-hidden="true">
            <Sign mark={mark} />
          </svg>{' '}
          {LABELS[mark]}
        </span>
      ))}
    </p>
  )
}
