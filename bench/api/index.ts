/**
 * `npm run bench -- api`: walks the features of all guides through each interface that offers them, with a small and a ten
 * times larger input. It reports CPU time, the servers' plus the client's, and fails if two sides' answers differ.
 */
import assert from 'node:assert/strict'
import { makeDirectory, removeDirectory } from '../cleanup.ts'
import { reapedMs } from '../cpu-usage.ts'
import { pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { reportOf, type Figure } from './report.ts'
import { INTERFACES, isOffered, PEERS, startSide, type Side, type SideName } from './sides.ts'
import type { Step, Tour } from './tour.ts'
import { TOURS } from './tours/index.ts'

const LIMIT_MS = 600_000
const GROWTH = 10
const SMOKE_SIZE = 10
const IDLE_POLL_MS = 15
/** A side counts as idle below this share of a core. */
const IDLE_SHARE = 0.2
const MAX_IDLE_POLLS = 400
/** No write fits between two steps that are this close. */
const MAX_GAP_MS = 1

/** `input` is undefined in the warm-up. */
type Round = { readonly input: Figure['input'] | undefined; readonly size: number }
type Results = { readonly figures: Figure[]; readonly answers: Map<string, unknown> }

export async function benchApi(words: readonly string[], options: readonly string[]): Promise<void> {
  const known = [...TOURS.map(({ name }) => name), ...INTERFACES]
  const unknown = words.find((word) => !known.includes(word))
  if (unknown !== undefined) throw new Error(`${unknown} is none of ${known.join(', ')}`)
  const chosen = <Item>(items: readonly Item[], nameOf: (item: Item) => string): readonly Item[] => {
    const named = items.filter((item) => words.includes(nameOf(item)))
    return named.length > 0 ? named : items
  }
  const interfaces = chosen(INTERFACES, String)
  const tours = chosen(TOURS, ({ name }) => name).filter((tour) => interfaces.some((name) => isOffered(tour, name)))
  const scale = Number(options.find((option) => option.startsWith('--scale='))?.split('=')[1] ?? 1)
  if (!(scale > 0)) throw new Error('--scale must be a positive number')
  const results: Results = { figures: [], answers: new Map() }
  const report = (): void => console.log(tableOf(reportOf(results.figures, tours)))
  const limit = setTimeout(() => {
    report()
    console.error(`The walk was stopped after ${LIMIT_MS / 60_000} minutes.`)
    process.exit(1)
  }, LIMIT_MS)
  try {
    for (const name of [...interfaces, ...PEERS]) {
      const offered = tours.filter((tour) => isOffered(tour, name))
      if (offered.length === 0) continue
      await using side = await startSide(name)
      if (side === undefined) console.error(`${name} is not installed.`)
      else
        for (const tour of offered) {
          const startMs = performance.now()
          for (const round of roundsOf(Math.ceil(tour.size * scale), options.includes('--smoke')))
            await takeTour({ name, side }, tour, round, results)
          console.error(`${name}, ${tour.name}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`)
        }
    }
  } finally {
    clearTimeout(limit)
    report()
  }
}

function roundsOf(size: number, isSmoke: boolean): readonly Round[] {
  if (isSmoke) return [{ input: 'large', size: SMOKE_SIZE }]
  return [
    { input: undefined, size },
    { input: 'small', size },
    { input: 'large', size: GROWTH * size },
  ]
}

async function takeTour(
  { name, side }: { readonly name: SideName; readonly side: Side },
  tour: Tour,
  { input, size }: Round,
  { figures, answers }: Results,
): Promise<void> {
  const usedMs = (): number => {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1_000 + reapedMs() + side.serverMs()
  }
  /** Returns the CPU time up to the first idle interval. */
  const settle = async (waitMs: number): Promise<number> => {
    await pause(waitMs)
    for (let polls = 0; ; polls++) {
      const lastMs = usedMs()
      await pause(IDLE_POLL_MS)
      if (usedMs() - lastMs < IDLE_SHARE * IDLE_POLL_MS || polls === MAX_IDLE_POLLS) return lastMs
    }
  }
  let lastStepMs = 0
  const stepOf =
    (isWrite: boolean): Step =>
    async (step, units, work) => {
      if (input === undefined) {
        await work()
        return
      }
      // A tour prepares its steps with writes of its own, whose checkpoint must not count.
      await settle(performance.now() - lastStepMs > MAX_GAP_MS ? side.deferredMs : 0)
      const beforeMs = usedMs()
      const answer = await work()
      const afterMs = isWrite ? await settle(side.deferredMs) : usedMs()
      lastStepMs = performance.now()
      figures.push({ tour: tour.name, step, side: name, input, cpuUs: (1_000 * (afterMs - beforeMs)) / units })
      if (answer === undefined) return
      const question = `${tour.name}, ${step}, size ${size}`
      if (answers.has(question)) assert.deepEqual(answer, answers.get(question), `${name} differs in ${question}`)
      answers.set(question, answer)
    }
  const directory = makeDirectory('skein-tour-')
  await side.take(tour, { size, directory, read: stepOf(false), write: stepOf(true) })
  removeDirectory(directory)
}
