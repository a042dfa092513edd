/** Rebalancing by load and autoscaling in the simulator, with the planner's real periods. */
import { growAndShrink, HOT_SHARD, hasWaits, runHotShard } from '../../src/lab/index.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'

const SEED = 1
const SMOKE_TIME_FACTOR = 0.2

/** One shard gets the load of 4 of 12 servers. */
export async function measureLoad(readShare: number, isSmoke: boolean): Promise<ReadonlyMap<string, string>> {
  const options = { timeFactor: isSmoke ? SMOKE_TIME_FACTOR : 1, readShare }
  const { run, windows } = await runHotShard(HOT_SHARD.draw(SEED), { yieldMacrotask }, options)
  const [first, last] = [windows[0], windows.at(-1)]
  if (run.problems.length > 0 || first === undefined || last === undefined) throw new Error(run.problems.join('\n'))
  const minuteOf = (window: { readonly atMs: number } | undefined): string => String((window?.atMs ?? 0) / 60_000)
  const both = (of: (window: (typeof windows)[number]) => string): string => `${of(first)} → ${of(last)}`
  const { split = 0, replica = 0, leader = 0, failed = 0 } = run.tally
  return new Map([
    ['minutes until no request waits', minuteOf(windows.findLast(hasWaits))],
    ['minutes until rebalancing ends', minuteOf(windows.findLast(({ steps }) => steps > 0))],
    ['splits, replica moves, leader transfers', `${split}, ${replica}, ${leader}`],
    ['utilisation of the busiest server', both(({ busiest }) => `${Math.round(busiest * 100)} %`)],
    ['ratio of highest to mean utilisation', both(({ busiest, meanBusy }) => (busiest / meanBusy).toFixed(1))],
    ['share of the offered load served', both(({ servedShare }) => `${Math.round(servedShare * 100)} %`)],
    ['failed calls', String(failed)],
  ])
}

/** Three servers get the load of `peakLoad`, and then lose it. */
export async function measureGrowth(peakLoad: number): Promise<ReadonlyMap<string, string>> {
  const narration = { chapter: console.error, say: (sentence: string) => console.error(sentence) }
  const { problems, grown, shrunk } = await growAndShrink({ seed: SEED, peakLoad, yieldMacrotask }, narration)
  if (problems.length > 0 || grown === undefined || shrunk === undefined) throw new Error(problems.join('\n'))
  return new Map([
    ['minutes until no request waits', String(grown.minutes)],
    ['servers at that time', String(grown.servers)],
    ['minutes to shrink to three after the load ends', String(shrunk.minutes)],
  ])
}
