/** Draws the replica placement of a space: one column per server, one shape per state (leader, replica, down). */
import type { JSX } from 'preact'
import type { SpaceInfo } from '../../src/client/index.ts'
import { spell } from './names.ts'

type Mark = 'leads' | 'copy' | 'away' | 'none'
const SAID: { readonly [State in Mark]: string } = {
  leads: 'leads',
  copy: 'has a copy',
  away: 'is away',
  none: 'has none',
}

/** Limits on server count and name length for the names to fit as column headers. */
const MOST_NAMED = 9
const LONGEST_NAME = 4
/** With more servers than this, the placement is not drawn. */
const MOST_MARKS = 60

export type MarkColumns = { readonly names: readonly string[]; readonly width: number; readonly isNamed: boolean }

export function columnsFor(names: readonly string[]): MarkColumns | undefined {
  const isNamed = names.length <= MOST_NAMED && names.every((name) => name.length <= LONGEST_NAME)
  return names.length > MOST_MARKS ? undefined : { names, width: isNamed ? 34 : 12, isNamed }
}

function markOf({ copies, leader, kind }: SpaceInfo, name: string): Mark {
  const copy = copies.find((one) => one.name === name)
  if (copy === undefined) return 'none'
  if (copy.isAway === true) return 'away'
  return copy.memberId === leader && kind !== 'available' ? 'leads' : 'copy'
}

export function Copies({ space, columns }: { readonly space: SpaceInfo; readonly columns: MarkColumns }): JSX.Element {
  const { names, width } = columns
  const marks = names.map((name) => markOf(space, name))
  const told = names.flatMap((name, i) => (marks[i] === 'none' ? [] : `${name} ${SAID[marks[i] ?? 'none']}`))
  return (
    <svg
      class="copies"
      viewBox={`0 0 ${names.length * width} 16`}
      width={names.length * width}
      role="img"
      aria-label={spell(told.join(', '))}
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

export function CopiesLegend(): JSX.Element {
  return (
    <p class="legend">
      {(['leads', 'copy', 'away', 'none'] as const).map((mark) => (
        <span key={mark}>
          <svg class="copies" viewBox="-7 -8 14 16" width="14" aria-hidden="true">
            <Sign mark={mark} />
          </svg>{' '}
          {SAID[mark]}
        </span>
      ))}
    </p>
  )
}
