/** Draws the servers in a circle. Clicking a link cycles it through partitioned, slow and healed. */
import type { JSX } from 'preact'
import type { BreakCommand, BreakState } from '../../../src/protocol/wire/index.ts'

type Props = { readonly state: BreakState; readonly does: (command: BreakCommand) => void }
type Link = BreakState['links'][number]

const SIZE = 360
const RADIUS = 135
const NEXT = { whole: 'cut', cut: 'slow', slow: 'mend' } as const

export function Diagram({ state, does }: Props): JSX.Element {
  const placeOf = (name: string): { readonly x: number; readonly y: number } => {
    const turn = state.servers.findIndex((server) => server.name === name) / state.servers.length
    const angle = 2 * Math.PI * (turn - 0.25)
    return { x: SIZE / 2 + RADIUS * Math.cos(angle), y: SIZE / 2 + RADIUS * Math.sin(angle) }
  }
  const draw = ({ between, state: now }: Link): JSX.Element => {
    const [from, to] = [placeOf(between[0]), placeOf(between[1])]
    const ends = { x1: from.x, y1: from.y, x2: to.x, y2: to.y }
    const change = (): void => does({ do: NEXT[now], link: between })
    const onKeyDown = (event: KeyboardEvent): void => {
      if (event.key !== 'Enter' && event.key !== ' ') return
      event.preventDefault()
      change()
    }
    const label = `The link between ${between.join(' and ')} is ${now}: ${NEXT[now]} it`
    return (
      <g
        key={between.join()}
        class={now}
        role="button"
        tabindex={0}
        aria-label={label}
        onClick={change}
        onKeyDown={onKeyDown}
      >
        <title>{label}</title>
        <line {...ends} />
        <line class="wide" {...ends} />
      </g>
    )
  }
  return (
    <svg class="cluster" viewBox={`0 0 ${SIZE} ${SIZE}`} role="group" aria-label="Links between the servers">
      {state.links.map(draw)}
      {state.servers.map(({ name, state: now }) => {
        const { x, y } = placeOf(name)
        return (
          <g key={name} class={now === 'up' ? 'up' : 'away'} aria-hidden="true">
            <circle cx={x} cy={y} r={24} />
            <text x={x} y={y}>
              {name}
            </text>
          </g>
        )
      })}
    </svg>
  )
}
