/**
 * Turns the event history into a list of incidents in plain sentences, for the console, the CLI and the lab. One cause
 * gives one incident, however many spaces and servers it affects.
 */
import { groupBy } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import type { Downtime, WriteGap, ClusterHistory, Leadership, Incarnation } from './event-history.ts'
import { downtimesOf, leadershipsOf, incarnationsOf } from './event-history.ts'
import { gapsOfAvailableSpaces } from './available-space-outages.ts'
import { formatList, formatDuration } from './format.ts'
import type { OutageCause } from './outage-causes.ts'
import { causeOf, describeDowntimes, isOfAvailableSpace, leadersOf, TOGETHER_MS } from './outage-causes.ts'
import { rebalancingsIn } from './rebalancing.ts'

/** An interval in which these spaces accepted no writes. */
export type Outage = {
  readonly spaces: readonly string[]
  readonly fromMs: number
  /** When writes resumed. Undefined while the outage lasts. */
  readonly toMs: number | undefined
  /**
   * The intervals without writes that make up this outage, one per group of spaces. Their bounds may differ slightly.
   */
  readonly gaps: readonly WriteGap[]
}
export type Incident = {
  readonly atMs: number
  /** When the incident ended. Undefined while it lasts. */
  readonly toMs: number | undefined
  readonly text: string
  /** Whether writes were unavailable during the incident. */
  readonly isOutage: boolean
  /** The outages that the incident consists of. Writes may have succeeded between them. */
  readonly outages?: readonly Outage[]
  /** Set if the incident is a series of short stalls: their number. */
  readonly stalls?: number
}
export type IncidentReport = {
  /** The incidents, newest first. */
  readonly incidents: readonly Incident[]
  /** Every outage, ungrouped. */
  readonly outages: readonly Outage[]
  readonly leaderships: readonly Leadership[]
  readonly downtimes: readonly Downtime[]
  readonly incarnations: readonly Incarnation[]
}

/** An interval without writes that is shorter than this is reported as a failover, not as an outage. */
const OUTAGE_MS = 1_000
/**
 * After a planned stop of all servers, this much extra downtime for startup and election is not reported as an outage.
 */
const STARTING_MS = 5_000
/** Servers stopped one after another within this interval count as a rolling restart. */
const NEXT_RESTART_MS = 120_000
/** A server that goes down within this time of another, and while that one is down, is part of the same failure. */
const SAME_FAILURE_MS = 60_000
/** Stalls below this length are folded into one incident, if each follows the last within `NEXT_STALL_MS`. */
const SHORT_STALL_MS = 10_000
const NEXT_STALL_MS = 600_000

export type Span = Pick<Outage, 'fromMs' | 'toMs'>
type NonEmpty<T> = readonly [T, ...T[]]

/** An outage or a failover, with its cause. */
type Interruption = Outage & {
  readonly lengthMs: number
  readonly isOutage: boolean
  /** True if an operator had stopped all servers. */
  readonly isPlanned: boolean
  readonly cause: OutageCause
  /** The downtimes that overlap it. */
  readonly overlapping: readonly Downtime[]
}

export function incidentReportOf(eventHistory: ClusterHistory): IncidentReport {
  const runs = incarnationsOf(eventHistory)
  const allDowntimes = downtimesOf(eventHistory, runs)
  const { leaderships, gaps: leaderlessGaps } = leadershipsOf(eventHistory, runs)
  const gaps = [...leaderlessGaps, ...gapsOfAvailableSpaces(eventHistory, runs)].toSorted((a, b) => a.fromMs - b.fromMs)
  const restarts = rollingRestartsIn(allDowntimes)
  const restarted = new Set(restarts.flat())
  const existing = gaps.filter(({ spaces: [first] }) => eventHistory.spaces.has(first))
  const interruptions = joined(existing, eventHistory.toMs).flatMap(
    (gapGroup) => interruptionOf(eventHistory, gapGroup, allDowntimes, restarted) ?? [],
  )
  const outages = interruptions.filter(({ isOutage }) => isOutage)
  const isRecent = ({ toMs }: Pick<Span, 'toMs'>): boolean => toMs === undefined || toMs >= eventHistory.fromMs

  const failures = chainsOf(allDowntimes, isSameFailure)
  const { causes, stalls } = groupByCause(interruptions, failures, isRecent)
  const incidents = stalls.map(stallIncident)
  const explained = new Set(restarted)
  for (const group of causes) {
    const downtimes = downtimesDuring(group)
    for (const downtime of downtimes) explained.add(downtime)
    incidents.push(interruptionIncident(eventHistory, group, downtimes))
  }
  for (const failure of failures) {
    const unexplained = failure.filter((downtime) => !explained.has(downtime))
    if (unexplained.length > 0) incidents.push(failureIncident(unexplained, outages))
  }
  for (const chain of restarts) incidents.push(restartIncident(chain, outages, eventHistory))
  for (const rebalancing of rebalancingsIn(eventHistory.events)) incidents.push({ ...rebalancing, isOutage: false })
  return {
    incidents: incidents.filter(isRecent).toSorted((a, b) => b.atMs - a.atMs),
    outages: outages.filter(isRecent),
    leaderships,
    downtimes: allDowntimes,
    incarnations: [...runs.values()],
  }
}

const isLong = ({ fromMs, toMs }: WriteGap, nowMs: number): boolean => (toMs ?? nowMs) - fromMs >= OUTAGE_MS

/** The interval from the first start to the last end. */
function spanOf(spans: readonly Span[]): Span {
  const toMs = spans.reduce((latest, span) => Math.max(latest, span.toMs ?? Infinity), -Infinity)
  const fromMs = spans.reduce((first, span) => Math.min(first, span.fromMs), Infinity)
  return { fromMs, toMs: toMs === Infinity ? undefined : toMs }
}

const overlaps = (a: Span, b: Span): boolean => a.fromMs < (b.toMs ?? Infinity) && (a.toMs ?? Infinity) > b.fromMs

/** Groups the write outages of different spaces that start and end at about the same time. */
function joined(gaps: readonly WriteGap[], nowMs: number): readonly (readonly [WriteGap, ...WriteGap[]])[] {
  const groups: { readonly gaps: [WriteGap, ...WriteGap[]]; readonly spaces: Set<number> }[] = []
  const isNear = (a = Infinity, b = Infinity): boolean => a === b || Math.abs(a - b) < TOGETHER_MS
  for (const gap of gaps) {
    let index = groups.length - 1
    // Outages are sorted by start, so search backwards and stop at the first that began too early. This matters with
    // 1,000 spaces.
    for (; index >= 0; index--) {
      const {
        gaps: [first],
        spaces,
      } = groups[index] as (typeof groups)[number]
      if (!isNear(first.fromMs, gap.fromMs)) index = 0
      // Two write outages of the same space are never merged, however close together they are.
      else if (
        isNear(first.toMs, gap.toMs) &&
        isLong(first, nowMs) === isLong(gap, nowMs) &&
        isOfAvailableSpace(first) === isOfAvailableSpace(gap) &&
        !spaces.has(gap.spaces[0])
      )
        break
    }
    const group = groups[index]
    if (group === undefined) groups.push({ gaps: [gap], spaces: new Set([gap.spaces[0]]) })
    else {
      group.gaps.push(gap)
      group.spaces.add(gap.spaces[0])
    }
  }
  return groups.map((group) => group.gaps)
}

function interruptionOf(
  eventHistory: ClusterHistory,
  gaps: NonEmpty<WriteGap>,
  allDowntimes: readonly Downtime[],
  restarted: ReadonlySet<Downtime>,
): Interruption | undefined {
  const { fromMs, toMs } = spanOf(gaps)
  const endMs = toMs ?? eventHistory.toMs
  const lengthMs = endMs - fromMs
  const overlapping = allDowntimes.filter(
    (downtime) => downtime.fromMs <= endMs && (downtime.toMs ?? Infinity) > fromMs - TOGETHER_MS,
  )
  const stopped = overlapping.filter(({ how }) => how === 'was stopped')
  const allStoppedMs = Math.max(...stopped.map((downtime) => downtime.fromMs))
  const stoppedMs = (name: string): number =>
    Math.max(
      0,
      ...stopped.flatMap((downtime) =>
        downtime.server === name ? Math.min(downtime.toMs ?? endMs, endMs) - allStoppedMs : [],
      ),
    )
  const offMs = eventHistory.servers.reduce((leastMs, name) => Math.min(leastMs, stoppedMs(name)), Infinity)
  const isPlanned = offMs > 0 && lengthMs - offMs < STARTING_MS
  const isOutage = !isPlanned && isLong(gaps[0], eventHistory.toMs)
  const before = leadersOf(gaps, 'before')
  // Do not report quick leader transfers for rebalancing or a rolling restart.
  if (
    !isPlanned &&
    !isOutage &&
    !overlapping.some((downtime) => before.includes(downtime.server) && !restarted.has(downtime))
  )
    return undefined
  const spaces = [
    ...new Set(gaps.flatMap((gap) => gap.spaces.map((space) => eventHistory.spaces.get(space)?.name ?? ''))),
  ]
  return {
    spaces,
    fromMs,
    toMs,
    gaps,
    lengthMs,
    isOutage,
    isPlanned,
    cause: causeOf(eventHistory, gaps, overlapping),
    overlapping,
  }
}

/** Splits spans, which are sorted by start, into chains. `isNext` gets the chain's last span and its latest end. */
function chainsOf<T extends Span>(
  spans: readonly T[],
  isNext: (next: T, last: T, endMs: number) => boolean,
): readonly NonEmpty<T>[] {
  const chains: [T, ...T[]][] = []
  let endMs = -Infinity
  for (const span of spans) {
    const chain = chains.at(-1)
    if (chain !== undefined && isNext(span, chain.at(-1) as T, endMs)) chain.push(span)
    else {
      chains.push([span])
      endMs = -Infinity
    }
    endMs = Math.max(endMs, span.toMs ?? Infinity)
  }
  return chains
}

const isSameFailure = (next: Span, last: Span, endMs: number): boolean =>
  next.fromMs < endMs && next.fromMs - last.fromMs < SAME_FAILURE_MS

type Grouped = {
  /** Interruptions that have the same cause. */
  readonly causes: readonly NonEmpty<Interruption>[]
  /** Series of two or more short stalls. */
  readonly stalls: readonly NonEmpty<Interruption>[]
}

function groupByCause(
  interruptions: readonly Interruption[],
  failures: readonly NonEmpty<Downtime>[],
  isRecent: (span: Span) => boolean,
): Grouped {
  const failureOf = new Map(failures.flatMap((failure) => failure.map((downtime) => [downtime, failure] as const)))
  const keyOf = ({ isPlanned, cause: { type, text, downtimes }, toMs, lengthMs }: Interruption): object | string => {
    if (isPlanned) return 'planned'
    if (type === 'stall') return toMs !== undefined && lengthMs < SHORT_STALL_MS ? 'short stall' : 'stall'
    // A server that has been down for long is only a precondition: the last one to go down caused the outage.
    return failureOf.get(downtimes.at(-1) as Downtime) ?? text
  }
  const causes: NonEmpty<Interruption>[] = []
  const stalls: NonEmpty<Interruption>[] = []
  for (const [key, group] of groupBy(interruptions, keyOf)) {
    if (typeof key === 'object') causes.push(group)
    else if (key !== 'short stall')
      causes.push(...chainsOf(group, (next, _, endMs) => next.fromMs < endMs + TOGETHER_MS))
    // Stalls before the requested range would inflate the count.
    else
      for (const chain of chainsOf(group.filter(isRecent), (next, _, endMs) => next.fromMs - endMs < NEXT_STALL_MS))
        (chain.length > 1 ? stalls : causes).push(chain)
  }
  return { causes, stalls }
}

/** The downtimes that an incident accounts for. One that began long before is an incident of its own. */
function downtimesDuring(group: NonEmpty<Interruption>): readonly Downtime[] {
  const fromMs = group[0].isPlanned ? -Infinity : group[0].fromMs - SAME_FAILURE_MS
  return [...new Set(group.flatMap(({ overlapping }) => overlapping))].filter((downtime) => downtime.fromMs >= fromMs)
}

function spacesIn(outages: readonly Outage[]): string {
  const names = [...new Set(outages.flatMap(({ spaces }) => spaces))]
  return formatList(names.map((name) => (name === OBJECT_METADATA_SPACE ? 'buckets' : name)))
}

const longestOf = (group: readonly Interruption[]): number =>
  group.reduce((longest, { lengthMs }) => Math.max(longest, lengthMs), 0)

function lengthOf(group: readonly Interruption[]): string {
  const longest = formatDuration(longestOf(group))
  return group.every(({ lengthMs }) => formatDuration(lengthMs) === longest) ? longest : `up to ${longest}`
}

/** Describes the worst of the interruptions in full, and sums up the others. */
function interruptionIncident(
  eventHistory: ClusterHistory,
  group: NonEmpty<Interruption>,
  downtimes: readonly Downtime[],
): Incident {
  const { fromMs: atMs, toMs } = spanOf(group)
  const rank = (interruption: Interruption): number =>
    Number(interruption.isOutage) + Number(interruption.isOutage && interruption.toMs === undefined)
  const [worst = group[0]] = group.toSorted((a, b) => rank(b) - rank(a) || b.lengthMs - a.lengthMs)
  const { isOutage, cause } = worst
  const length = formatDuration(worst.lengthMs)
  if (worst.isPlanned) {
    const subject = eventHistory.servers.length === 1 ? `${eventHistory.servers[0]} was` : 'All servers were'
    return { atMs, toMs, text: `${subject} stopped for ${length}.`, isOutage: false }
  }
  const similar = group.filter(
    (interruption) => rank(interruption) === rank(worst) && interruption.cause.text === cause.text,
  )
  const otherOutages = group.filter((interruption) => interruption.isOutage && !similar.includes(interruption))
  const gaps = similar.flatMap((interruption) => interruption.gaps)
  const [before, after] = [leadersOf(gaps, 'before'), leadersOf(gaps, 'after')]
  const hasNewLeader = after.some((name) => !before.includes(name))
  const unnamed = downtimes.filter(({ server }) => !cause.downtimes.some((downtime) => downtime.server === server))
  const texts = [
    isOutage
      ? `For ${lengthOf(similar)}${worst.toMs === undefined ? ' until now' : ''} nothing could be written to ${spacesIn(similar)}, because ${cause.text}.`
      : `Within ${length} ${spacesIn(group)} got another leader, because ${cause.text}.`,
    hasNewLeader && `${formatList(after)} led from then on.`,
    otherOutages.length > 0 && `Writes to ${spacesIn(otherOutages)} also stopped, for ${lengthOf(otherOutages)}.`,
    unnamed.length > 0 && `${describeDowntimes(unnamed)} too.`,
    recoveryOf(downtimes),
  ]
  return {
    atMs,
    toMs,
    text: texts.filter(Boolean).join(' '),
    isOutage,
    outages: group.filter((interruption) => interruption.isOutage),
  }
}

function stallIncident(stalls: NonEmpty<Interruption>): Incident {
  const { fromMs, toMs = fromMs } = spanOf(stalls)
  const byCause = [...groupBy(stalls, ({ cause }) => cause.text)]
  const [cause, largest] = byCause.reduce((best, entry) => (entry[1].length > best[1].length ? entry : best))
  const share = largest.length === stalls.length ? 'Each time' : `In ${largest.length} of them`
  const text = `Writes to ${spacesIn(stalls)} stalled ${stalls.length} times within ${formatDuration(toMs - fromMs)}, for up to ${formatDuration(longestOf(stalls))}. ${share} ${cause}.`
  return { atMs: fromMs, toMs, text, isOutage: true, outages: stalls, stalls: stalls.length }
}

/** Says which servers are back, and when. Empty if none is. */
function recoveryOf(downtimes: readonly Downtime[]): string {
  const down = new Set(downtimes.flatMap(({ server, toMs }) => (toMs === undefined ? [server] : [])))
  const recovered = downtimes.filter(({ server }) => !down.has(server))
  const names = [...new Set(recovered.map(({ server }) => server))]
  const longest = formatDuration(
    recovered.reduce((most, { fromMs, toMs = fromMs }) => Math.max(most, toMs - fromMs), 0),
  )
  if (names.length === 0) return ''
  return names.length === 1
    ? `${names[0]} was back after ${longest}.`
    : `${formatList(names)} were back within ${longest}.`
}

function failureIncident(downtimes: readonly Downtime[], outages: readonly Outage[]): Incident {
  const span = spanOf(downtimes)
  const hadNoOutage = !outages.some((outage) => overlaps(outage, span))
  const texts = [`${describeDowntimes(downtimes)}.`, hadNoOutage && 'There was no outage.', recoveryOf(downtimes)]
  return { atMs: span.fromMs, toMs: span.toMs, text: texts.filter(Boolean).join(' '), isOutage: false }
}

/** Finds rolling restarts, as in an upgrade, so that each is reported as one incident. */
function rollingRestartsIn(allDowntimes: readonly Downtime[]): readonly (readonly [Downtime, ...Downtime[]])[] {
  const chains: [Downtime, ...Downtime[]][] = []
  for (const downtime of allDowntimes) {
    if (downtime.how !== 'was stopped' || downtime.toMs === undefined) continue
    const chain = chains.at(-1)
    const last = chain?.at(-1)
    const isNext =
      last?.toMs !== undefined &&
      downtime.server !== last.server &&
      downtime.fromMs >= last.toMs - TOGETHER_MS &&
      downtime.fromMs - last.toMs < NEXT_RESTART_MS
    if (chain !== undefined && isNext) chain.push(downtime)
    else chains.push([downtime])
  }
  return chains.filter(({ length }) => length > 1)
}

function restartIncident(
  chain: readonly [Downtime, ...Downtime[]],
  outages: readonly Outage[],
  { toMs: nowMs }: ClusterHistory,
): Incident {
  const names = [...groupBy(chain, ({ server }) => server).keys()]
  const longestMs = Math.max(...chain.map(({ fromMs, toMs = nowMs }) => toMs - fromMs))
  const [{ fromMs }] = chain
  const toMs = chain.at(-1)?.toMs
  const hadNoOutage = !outages.some((outage) => overlaps(outage, { fromMs, toMs }))
  const text = `${formatList(names)} were restarted one after another, each within ${formatDuration(longestMs)}.`
  return { atMs: fromMs, toMs, text: `${text}${hadNoOutage ? ' There was no outage.' : ''}`, isOutage: false }
}
