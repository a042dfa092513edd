/** Turns the load balancer's steps in the event history into incidents. Steps that follow each other make one. */
import { shardedSpaceNameOf, type HistoryEvent } from '../../protocol/wire/index.ts'
import { formatList } from './format.ts'

/** Longer than the cooldown of a group that has moved. */
const NEXT_STEP_MS = 360_000

type Step = Extract<HistoryEvent, { type: 'relieved' }>

export type Rebalancing = { readonly atMs: number; readonly toMs: number; readonly text: string }

export function rebalancingsIn(events: readonly HistoryEvent[]): readonly Rebalancing[] {
  const chains: [Step, ...Step[]][] = []
  for (const event of events) {
    if (event.type !== 'relieved') continue
    const chain = chains.at(-1)
    if (chain !== undefined && event.atMs - (chain.at(-1)?.atMs ?? 0) <= NEXT_STEP_MS) chain.push(event)
    else chains.push([event])
  }
  return chains.map((steps) => ({ atMs: steps[0].atMs, toMs: (steps.at(-1) ?? steps[0]).atMs, text: describe(steps) }))
}

function describe(steps: readonly [Step, ...Step[]]): string {
  const [{ step, space, from, to = '', load }] = steps
  const descriptions = {
    leader: `the leadership of ${space} moved to ${to}`,
    replica: `its replica of ${space} moved to ${to}`,
    split: `${space} was split`,
  }
  if (steps.length === 1) return `${from} was overloaded (load ${load}): ${descriptions[step]}.`
  const count = (kind: Step['step'], noun: string): readonly string[] => {
    const { length } = steps.filter((step) => step.step === kind)
    return length === 0 ? [] : [`${length} ${noun}${length === 1 ? '' : 's'}`]
  }
  const counts = [
    ...count('split', 'split'),
    ...count('replica', 'replica move'),
    ...count('leader', 'leader transfer'),
  ]
  const highest = steps.reduce((most, step) => Math.max(most, step.load), 0)
  const servers = [...new Set(steps.map((step) => step.from))]
  const spaces = [...new Set(steps.map((step) => shardedSpaceNameOf(step.space) ?? step.space))]
  const were = servers.length === 1 ? 'was' : 'were'
  return `${formatList(servers)} ${were} overloaded (load up to ${highest}) by ${formatList(spaces)}: ${formatList(counts)}.`
}
