/**
 * What a workflow means, as a small-step semantics that has no journal, replay or clock. A timer or I/O may end at any
 * time, but a race is decided in the very move that ends a branch. The checker follows all runs at once.
 */
import { DONE, sequence, type Program, type Workflow } from './programs.testkit.ts'

/** What the store has committed, in order. */
export type Observation =
  | { readonly type: 'sent'; readonly channel: number }
  | { readonly type: 'wrote'; readonly name: string }

type Effect = { readonly name: string; readonly channel?: number }
/** The losers of a native combinator are `detached`, and continue until the workflow ends. */
type Move = { readonly next: Program; readonly effect?: Effect; readonly detached?: readonly Program[] }
/** The main program, the background, and detached ones. */
type Threads = readonly Program[]

const isOver = ({ type }: Program): boolean => type === 'done' || type === 'thrown'

function movesOf(program: Program, isJoined: boolean): readonly Move[] {
  switch (program.type) {
    case 'done':
    case 'thrown':
      return []
    case 'step':
    case 'flaky':
      return [{ next: DONE, effect: program }]
    case 'wait':
      return [{ next: DONE, effect: program }, { next: DONE }]
    case 'failing':
      return [{ next: { type: 'thrown' } }]
    case 'join':
      return isJoined ? [{ next: DONE }] : []
    case 'sleep':
    case 'io':
    case 'progress':
    case 'added':
    case 'removed':
      return [{ next: DONE }]
    case 'sequence':
    case 'catch':
    case 'finally':
      return Array.from(movesOf(program.first, isJoined), (move) => ({ ...move, next: afterFirst(program, move.next) }))
    case 'race':
    case 'all':
      return program.branches.flatMap((branch, i) =>
        movesOf(branch, isJoined).map((move) => afterBranch(program, i, move)),
      )
    default:
      return program satisfies never
  }
}

function afterFirst(program: Extract<Program, { first: Program }>, first: Program): Program {
  if (!isOver(first)) return { ...program, first }
  if (program.type === 'finally') return sequence(program.second, first)
  return first.type === (program.type === 'catch' ? 'thrown' : 'done') ? program.second : first
}

function afterBranch(program: Extract<Program, { isNative: boolean }>, i: number, move: Move): Move {
  const branches = program.branches.with(i, move.next)
  const isDecided =
    move.next.type === 'thrown' || (program.type === 'race' ? isOver(move.next) : branches.every(isOver))
  if (!isDecided) return { ...move, next: { ...program, branches } }
  const losers = program.isNative ? branches.filter((branch) => !isOver(branch)) : []
  const next = program.type === 'race' && move.next.type === 'done' ? (program.sequels[i] as Program) : move.next
  return { ...move, next, detached: [...(move.detached ?? []), ...losers] }
}

function successorsOf(threads: Threads): readonly { readonly threads: Threads; readonly effect: Effect | undefined }[] {
  return threads.flatMap((thread, i) =>
    movesOf(thread, threads[1]?.type === 'done').map(({ next, effect, detached = [] }) => ({
      threads: [...threads.with(i, next), ...detached].filter((one, at) => at < 2 || !isOver(one)),
      effect,
    })),
  )
}

/** Adds the states that are reached without an effect. */
function closureOf(states: readonly Threads[]): readonly Threads[] {
  const all = new Map(states.map((threads) => [JSON.stringify(threads), threads]))
  for (const state of all.values())
    for (const { threads, effect } of successorsOf(state))
      if (effect === undefined) all.set(JSON.stringify(threads), threads)
  return [...all.values()]
}

/** Says why no run of the workflow has this history and ending. Undefined if one has. */
export function violationIn(
  { main, background }: Workflow,
  history: readonly Observation[],
  ending: unknown,
): string | undefined {
  let states = closureOf([[main, background]])
  /** The channels of the unconsumed events, oldest first. */
  const events: number[] = []
  for (const observed of history) {
    if (observed.type === 'sent') {
      events.push(observed.channel)
      continue
    }
    const matches = states.flatMap((state) => {
      const moves = successorsOf(state)
      const oldest = events.find((channel) => moves.some(({ effect }) => effect?.channel === channel))
      return moves.filter(({ effect }) => effect?.name === observed.name && (effect.channel ?? oldest) === oldest)
    })
    if (matches.length === 0) return `no run writes ${observed.name} at that point`
    const channel = matches[0]?.effect?.channel
    if (channel !== undefined) events.splice(events.indexOf(channel), 1)
    states = closureOf(matches.map(({ threads }) => threads))
  }
  return states.some(([left]) => left?.type === ending) ? undefined : `no run ends there with: ${String(ending)}`
}
