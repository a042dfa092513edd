/** Detects clock skew among the servers and this machine. */
import { seconds, type Finding } from './findings.ts'
import { singleSample, type Scrape } from './prometheus.ts'

/** A clock's offset from this machine's, with an uncertainty of half the round trip. */
export type ClockReading = { readonly aheadMs: number; readonly errorMs: number }

/** Tolerated clock skew, as in etcd. */
const MAX_SKEW_MS = 1_000
/** Beyond this skew, auth tokens and certificates fail. */
const WRONG_MS = 300_000
/** Cluster time makes up a smaller lead within two minutes. */
const MAX_LEAD_MS = 60_000
/** The metric that reports a server's wall clock. */
export const WALL_CLOCK_METRIC = 'skein_wall_clock_seconds'
const HERE = 'this machine'

/** Estimates a server's clock offset from a scrape made between the local times `beganMs` and `endedMs`. */
export function readClock(metrics: Scrape | undefined, beganMs: number, endedMs: number): ClockReading | undefined {
  const clock = singleSample(metrics, WALL_CLOCK_METRIC)
  if (clock === undefined) return undefined
  return { aheadMs: clock * 1000 - (beganMs + endedMs) / 2, errorMs: (endedMs - beganMs) / 2 }
}

/**
 * Reports clocks that differ from the majority. `readings[i]` is the offset of `servers[i]`, or undefined if unknown.
 */
export function examineClocks(
  servers: readonly string[],
  readings: readonly (ClockReading | undefined)[],
): readonly Finding[] {
  const clocks = [
    { name: HERE, aheadMs: 0, errorMs: 0 },
    ...servers.flatMap((name, i) => {
      const reading = readings[i]
      return reading === undefined ? [] : [{ name, ...reading }]
    }),
  ]
  type Clock = (typeof clocks)[number]
  const differenceOf = (a: Clock, b: Clock): number =>
    Math.max(0, Math.abs(a.aheadMs - b.aheadMs) - a.errorMs - b.errorMs)
  const agreeingWith = (clock: Clock): readonly Clock[] =>
    clocks.filter((other) => differenceOf(clock, other) <= MAX_SKEW_MS)
  const reference = clocks.reduce((best, clock) =>
    agreeingWith(clock).length > agreeingWith(best).length ? clock : best,
  )
  const skewed = clocks.filter((clock) => !agreeingWith(reference).includes(clock))
  const isCertain = agreeingWith(reference).length * 2 > clocks.length
  const maxDistanceMs = Math.max(0, ...skewed.map((clock) => differenceOf(clock, reference)))
  const common = {
    code: 'clock-wrong',
    severity: maxDistanceMs > WRONG_MS ? ('error' as const) : ('warning' as const),
    fix: 'Synchronize the clocks with NTP. Auth tokens, certificates, rate limits and job schedules depend on them.',
  }
  if (skewed.length > 0 && !isCertain) {
    const evidence = clocks.slice(1).map(({ name, aheadMs }) => `${name}: ${direction(aheadMs)} ${HERE}`)
    return [{ ...common, what: `The clocks of the servers and of ${HERE} differ.`, evidence }]
  }
  const findingOf = (clock: Clock): Finding => ({
    ...common,
    severity: differenceOf(clock, reference) > WRONG_MS ? 'error' : 'warning',
    ...(clock.name !== HERE && { server: clock.name }),
    what: `The clock of ${clock.name} is wrong.`,
    evidence: [`it is ${direction(clock.aheadMs - reference.aheadMs)} the others`],
  })
  return skewed.map((clock) => findingOf(clock))
}

/** Cluster time never goes back, so it stays ahead after a clock that was ahead has been corrected. */
export function examineClusterTime(scrapes: readonly (Scrape | undefined)[]): readonly Finding[] {
  const leads = scrapes.map((metrics) => singleSample(metrics, 'skein_cluster_time_ahead_seconds') ?? 0)
  const aheadMs = Math.max(0, ...leads) * 1_000
  if (aheadMs <= MAX_LEAD_MS) return []
  return [
    {
      code: 'cluster-time-ahead',
      severity: 'warning',
      what: `Cluster time is ${span(aheadMs)} ahead of the servers' clocks.`,
      evidence: [
        'servers have run with a clock that was ahead, and cluster time never goes back',
        'until the clocks catch up, job delays, backoffs, queue rates and keepDead take twice as long',
      ],
      fix: `Keep the clocks synchronized. It runs at half speed, so it is right again after ${span(2 * aheadMs)} of uptime. Set stored schedules again whose next tick is too late.`,
    },
  ]
}

const DAY_MS = 86_400_000
const span = (ms: number): string => (ms < DAY_MS ? seconds(ms) : `${(ms / DAY_MS).toFixed(1)} days`)

const direction = (aheadMs: number): string => `${seconds(Math.abs(aheadMs))} ${aheadMs < 0 ? 'behind' : 'ahead of'}`
