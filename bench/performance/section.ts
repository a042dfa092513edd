/** What the sections of `npm run bench -- performance` share: their type, and how they take and reduce samples. */
import { medianOf, pause } from '../operations/row.ts'

/** `quick` has fewer rounds but the same warm-up. `smoke` only proves that a section runs. */
export type Effort = 'full' | 'quick' | 'smoke'

export type Result = {
  /** The peers' names and versions. */
  readonly peers: readonly string[]
  /** Markdown: the load, and how the systems' guarantees differ. */
  readonly about: string
  /** The first row is the header. */
  readonly table: readonly (readonly string[])[]
}

/** A section runs in its own process, whose exit kills the servers that it started (`cleanup.ts`). */
export type Section = {
  readonly name: string
  readonly title: string
  /** Node.js options of the section's own process, which runs the clients. Servers do not inherit them. */
  readonly execArgv?: readonly string[]
  /** Without it, the section only compares builds. */
  readonly measure?: (effort: Effort) => Promise<Result>
  /** Measures against the version of Skein that is built in `directory`, instead of the peers. */
  readonly beside?: (directory: string, effort: Effort) => Promise<Result>
}

export const ROUNDS: Readonly<Record<Effort, number>> = { full: 5, quick: 1, smoke: 1 }

/** Skein checkpoints 1 to 3 s after a write. A round of writes must be longer, or its rate would omit that work. */
export const WRITE_ROUND_MS = 3_500
/** The wait for Skein's last checkpoint, which would otherwise slow the peer's round. */
export const CHECKPOINT_WAIT_MS = 3_100

/** Returns each side's results. The side that starts a round rotates. */
export async function inTurns<Side, Value>(
  sides: readonly Side[],
  rounds: number,
  measure: (side: Side) => Promise<Value>,
): Promise<readonly (readonly Value[])[]> {
  const turns = sides.map((side) => ({ side, values: [] as Value[] }))
  for (let round = 0; round < rounds; round++) {
    const first = round % turns.length
    for (const { side, values } of [...turns.slice(first), ...turns.slice(0, first)]) values.push(await measure(side))
  }
  return turns.map(({ values }) => values)
}

/** `cpuUs` is the CPU time of all servers per call. */
export type Sample = { readonly perSecond: number; readonly cpuUs: number }

const IDLE_POLL_MS = 100
/** Servers count as idle below a fifth of a core. */
const IDLE_CPU_MS = IDLE_POLL_MS / 5
const MAX_IDLE_POLLS = 30

/**
 * Times `work`, which returns its number of calls. Then waits `waitMs` and until the servers are idle, so that deferred
 * work counts towards their own CPU time.
 */
export async function sample(cpuMs: () => number, waitMs: number, work: () => Promise<number>): Promise<Sample> {
  const [cpuBeforeMs, startMs] = [cpuMs(), performance.now()]
  const calls = await work()
  const perSecond = (calls * 1_000) / (performance.now() - startMs)
  await pause(waitMs)
  for (let polls = 0; polls < MAX_IDLE_POLLS; polls++) {
    const lastMs = cpuMs()
    await pause(IDLE_POLL_MS)
    if (cpuMs() - lastMs <= IDLE_CPU_MS) break
  }
  return { perSecond, cpuUs: ((cpuMs() - cpuBeforeMs) * 1_000) / calls }
}

export function medianSample(samples: readonly Sample[]): Sample {
  return {
    perSecond: medianOf(samples.map(({ perSecond }) => perSecond)),
    cpuUs: medianOf(samples.map(({ cpuUs }) => cpuUs)),
  }
}

/** Three significant digits, which is more than two runs agree on. */
export function shown(value: number): string {
  return value.toLocaleString('en', { maximumSignificantDigits: 3 })
}

/** The median of the rounds, then their range. */
export function spreadCell(rounds: readonly number[]): string {
  return `${shown(medianOf(rounds))} (${shown(Math.min(...rounds))}–${shown(Math.max(...rounds))})`
}

/** The ratio of two sides' medians, then the range of the ratios within a round. */
export function ratioCell([ours = [], theirs = []]: readonly (readonly number[])[]): string {
  const ofMedians = (medianOf(ours) / medianOf(theirs)).toFixed(2)
  if (ours.length < 2) return ofMedians
  const ratios = ours.map((value, round) => value / (theirs[round] ?? Number.NaN))
  return `${ofMedians} (${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)})`
}

/** The legend of `rateCells`. */
export const RATE_LEGEND = 'rate/s (CPU µs each)'

/** One cell per side, then the first side's rate divided by the second's. */
export function rateCells(sides: readonly (readonly Sample[])[]): readonly string[] {
  const cells = sides.map(medianSample).map(({ perSecond, cpuUs }) => `${shown(perSecond)} (${shown(cpuUs)})`)
  return [...cells, ratioCell(sides.map((side) => side.map(({ perSecond }) => perSecond)))]
}
