/**
 * A run's summary: leaders, downtime, client results, faults and event history. It takes kilobytes instead of
 * megabytes, so a page can hold many.
 */
import type { Picture } from './picture.ts'

type StretchOfRun = {
  readonly state: 'leads' | 'runs' | 'down'
  readonly fromMs: number
  readonly toMs: number
}

/** The summary of a run's timeline. */
export type WholeRun = {
  readonly endMs: number
  /** Faults and timestamped violations, in chronological order. */
  readonly happened: readonly { readonly fromMs: number; readonly toMs: number; readonly text: string }[]
  /** The servers' event history. */
  readonly told: Picture['told']
  readonly servers: readonly { readonly name: string; readonly stretches: readonly StretchOfRun[] }[]
  /** Client operations that got a response, per fixed-width time bucket, by completion time. */
  readonly answered: readonly number[]
  readonly unanswered: readonly number[]
  readonly waitMs: readonly number[]
}

const STEPS = 240
/** Caps the violations shown: one bug may cause one per operation. */
const MAX_VIOLATIONS = 30
const MAX_CHARS = 300

/** Summarises a run's timeline. */
export function wholeOf(picture: Picture): WholeRun {
  const { endMs, told } = picture
  return {
    endMs,
    happened: happenedIn(picture),
    told,
    servers: serversOf(picture),
    ...callsOf(picture),
  }
}

function happenedIn({ faults, problems, operations }: Picture): WholeRun['happened'] {
  const broken = problems.flatMap(({ text, atMs, operations: shown }) => {
    const ms = atMs ?? operations[shown.at(-1) ?? -1]?.fromMs
    return ms === undefined ? [] : { fromMs: ms, toMs: ms, text: text.slice(0, MAX_CHARS) }
  })
  // Truncate randomly drawn fault parameters to two decimals.
  const short = faults.map(({ text, fromMs, toMs }) => ({ fromMs, toMs, text: text.replaceAll(/(\.\d\d)\d+/g, '$1') }))
  return [...short, ...broken.slice(0, MAX_VIOLATIONS)].toSorted((one, other) => one.fromMs - other.fromMs)
}

function serversOf({ states, roles, lanes, endMs }: Picture): WholeRun['servers'] {
  const stateOf = (role = ''): StretchOfRun['state'] =>
    role === 'leader' ? 'leads' : role === 'down' ? 'down' : 'runs'
  return states.map(({ atMs, role }, server) => {
    const stretches: StretchOfRun[] = []
    for (const [i, fromMs] of atMs.entries()) {
      const state = stateOf(roles[role[i] ?? 0])
      const last = stretches.at(-1)
      const toMs = atMs[i + 1] ?? endMs
      if (last?.state === state) stretches[stretches.length - 1] = { ...last, toMs }
      else stretches.push({ state, fromMs, toMs })
    }
    return { name: lanes[server] ?? '', stretches }
  })
}

function callsOf({ operations, endMs }: Picture): Pick<WholeRun, 'answered' | 'unanswered' | 'waitMs'> {
  const nothing = (): number[] => Array.from({ length: STEPS }, () => 0)
  const [answered, unanswered, waitMs] = [nothing(), nothing(), nothing()]
  for (const { fromMs, toMs, outcome } of operations) {
    const lastMs = toMs < 0 ? endMs : toMs
    const at = Math.min(STEPS - 1, Math.floor((lastMs / endMs) * STEPS))
    const counts = outcome === 'answered' ? answered : unanswered
    counts[at] = (counts[at] ?? 0) + 1
    waitMs[at] = Math.max(waitMs[at] ?? 0, Math.round(lastMs - fromMs))
  }
  return { answered, unanswered, waitMs }
}
