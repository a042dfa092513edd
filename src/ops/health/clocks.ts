/** Compares the clocks of the servers and of this machine, as pure functions. */
import type { Finding } from './findings.ts'
import { seconds } from './findings.ts'
import type { Scrape } from './figures.ts'
import { single } from './figures.ts'

/** How far a clock is ahead of this machine's. `aheadMs` may be wrong by the time that the answer took. */
export type ClockReading = { readonly aheadMs: number; readonly errorMs: number }

/** As in etcd, clocks that differ by less than this count as equal. */
const ALIKE_MS = 1_000
/** With a larger difference than this, logins and certificates fail. */
const WRONG_MS = 300_000
/** The metric with a server's clock. */
export const CLOCK = 'skein_wall_clock_seconds'
const HERE = 'this machine'

/** Reads the clock of a server from its metrics. They arrived between the two given moments of this machine's clock. */
export function readClock(figures: Scrape | undefined, beganMs: number, endedMs: number): ClockReading | undefined {
  const clock = single(figures, CLOCK)
  if (clock === undefined) return undefined
  return { aheadMs: clock * 1000 - (beganMs + endedMs) / 2, errorMs: (endedMs - beganMs) / 2 }
}

/** `readings` are in the order of `servers`, without those that could not be asked. */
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
  const alike = (clock: Clock): readonly Clock[] => clocks.filter((other) => differenceOf(clock, other) <= ALIKE_MS)
  const right = clocks.reduce((best, clock) => (alike(clock).length > alike(best).length ? clock : best))
  const wrong = clocks.filter((clock) => !alike(right).includes(clock))
  const isCertain = alike(right).length * 2 > clocks.length
  const farMs = Math.max(0, ...wrong.map((clock) => differenceOf(clock, right)))
  const common = {
    code: 'clock-wrong',
    severity: farMs > WRONG_MS ? ('error' as const) : ('warning' as const),
    fix: 'Let a time service such as chrony set the clocks. Logins, certificates, rate limits and the times of jobs depend on them.',
  }
  if (wrong.length > 0 && !isCertain) {
    const evidence = clocks.slice(1).map(({ name, aheadMs }) => `${name}: ${direction(aheadMs)} ${HERE}`)
    return [{ ...common, what: `The clocks of the servers and of ${HERE} differ.`, evidence }]
  }
  const findingOf = (clock: Clock): Finding => ({
    ...common,
    severity: differenceOf(clock, right) > WRONG_MS ? 'error' : 'warning',
    ...(clock.name !== HERE && { server: clock.name }),
    what: `The clock of ${clock.name} is wrong.`,
    evidence: [`it is ${direction(clock.aheadMs - right.aheadMs)} the others`],
  })
  return wrong.map((clock) => findingOf(clock))
}

const direction = (aheadMs: number): string => `${seconds(Math.abs(aheadMs))} ${aheadMs < 0 ? 'behind' : 'ahead of'}`
