/** Turns the event history into a list of incidents in plain sentences, for the console, the CLI and the lab. */
import type { Downtime, WriteGap, ClusterHistory, Leadership, Incarnation } from './event-history.ts'
import { downtimesOf, groupBy, leadershipsOf, incarnationsOf } from './event-history.ts'
import { gapsOfAvailableSpaces } from './available-space-outages.ts'
import { formatList, formatDuration } from './format.ts'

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
}
export type IncidentReport = {
  /** The incidents, newest first. */
  readonly told: readonly Incident[]
  readonly outages: readonly Outage[]
  readonly leaderships: readonly Leadership[]
  readonly away: readonly Downtime[]
  readonly runs: readonly Incarnation[]
}

/** An interval without writes that is shorter than this is reported as a failover, not as an outage. */
const OUTAGE_MS = 1_000
/** Write outages of different spaces that start and end within this time of each other are merged into one incident. */
const TOGETHER_MS = 1_000
/**
 * After a planned stop of all servers, this much extra downtime for startup and election is not reported as an outage.
 */
const STARTING_MS = 5_000
/** Servers stopped one after another within this interval count as a rolling restart. */
const NEXT_RESTART_MS = 120_000

type Known = {
  readonly past: ClusterHistory
  readonly away: readonly Downtime[]
  /** The server downtimes already mentioned in an incident, which get no incident of their own. */
  readonly explained: Set<Downtime>
}

export function incidentReportOf(past: ClusterHistory): IncidentReport {
  const runs = incarnationsOf(past)
  const away = downtimesOf(past, runs)
  const { reigns, gaps: unled } = leadershipsOf(past, runs)
  const gaps = [...unled, ...gapsOfAvailableSpaces(past, runs)].toSorted((one, other) => one.fromMs - other.fromMs)
  const known: Known = { past, away, explained: new Set() }
  const restarts = rollingRestartsIn(away)
  const outages: Outage[] = []
  const incidents: Incident[] = []
  const existing = gaps.filter(({ spaces: [first] }) => past.spaces.has(first))
  for (const together of joined(existing, past.toMs)) {
    const one = aboutGap(known, together, new Set(restarts.flat()))
    if (one === undefined) continue
    incidents.push(one)
    if (one.isOutage)
      outages.push({ spaces: namesOf(known, together), fromMs: one.atMs, toMs: one.toMs, gaps: together })
  }
  for (const one of away)
    if (!known.explained.has(one) && !restarts.flat().includes(one)) incidents.push(aboutAway(one))
  for (const chain of restarts) incidents.push(aboutRestarts(chain, outages, past))
  const isRecent = ({ toMs }: { readonly toMs: number | undefined }): boolean =>
    toMs === undefined || toMs >= past.fromMs
  return {
    told: incidents.filter(isRecent).toSorted((one, other) => other.atMs - one.atMs),
    outages: outages.filter(isRecent),
    leaderships: reigns,
    away,
    runs: [...runs.values()],
  }
}

const isLong = ({ fromMs, toMs }: WriteGap, nowMs: number): boolean => (toMs ?? nowMs) - fromMs >= OUTAGE_MS

/** True if the write outage is of an available space, recognised by its having had no leader. */
const isOfAvailableSpace = ({ before }: WriteGap): boolean => before === undefined

/** Groups the write outages of different spaces that start and end at about the same time. */
function joined(gaps: readonly WriteGap[], nowMs: number): readonly (readonly [WriteGap, ...WriteGap[]])[] {
  const groups: { readonly gaps: [WriteGap, ...WriteGap[]]; readonly spaces: Set<number> }[] = []
  const isNear = (one = Infinity, other = Infinity): boolean => one === other || Math.abs(one - other) < TOGETHER_MS
  for (const gap of gaps) {
    let at = groups.length - 1
    // Outages are sorted by start, so search backwards and stop at the first that began too early. This matters with
    // 1,000 spaces.
    for (; at >= 0; at--) {
      const {
        gaps: [first],
        spaces,
      } = groups[at] as (typeof groups)[number]
      if (!isNear(first.fromMs, gap.fromMs)) at = 0
      // Two write outages of the same space are never merged, however close together they are.
      else if (
        isNear(first.toMs, gap.toMs) &&
        isLong(first, nowMs) === isLong(gap, nowMs) &&
        isOfAvailableSpace(first) === isOfAvailableSpace(gap) &&
        !spaces.has(gap.spaces[0])
      )
        break
    }
    const group = groups[at]
    if (group === undefined) groups.push({ gaps: [gap], spaces: new Set([gap.spaces[0]]) })
    else {
      group.gaps.push(gap)
      group.spaces.add(gap.spaces[0])
    }
  }
  return groups.map((group) => group.gaps)
}

function namesOf({ past }: Known, gaps: readonly WriteGap[]): readonly string[] {
  return [...new Set(gaps.flatMap(({ spaces }) => spaces.map((one) => past.spaces.get(one)?.name ?? '')))]
}

function aboutGap(
  known: Known,
  gaps: readonly [WriteGap, ...WriteGap[]],
  planned: ReadonlySet<Downtime>,
): Incident | undefined {
  const { past, away, explained } = known
  const fromMs = Math.min(...gaps.map((gap) => gap.fromMs))
  const toMs = gaps.some((gap) => gap.toMs === undefined) ? undefined : Math.max(...gaps.map((gap) => gap.toMs ?? 0))
  const lengthMs = (toMs ?? past.toMs) - fromMs
  const gone = away.filter((one) => one.fromMs <= (toMs ?? past.toMs) && (one.toMs ?? Infinity) > fromMs - TOGETHER_MS)
  const endMs = toMs ?? past.toMs
  const stopped = gone.filter(({ how }) => how === 'was stopped')
  const allMs = Math.max(...stopped.map((one) => one.fromMs))
  const stoppedMs = (name: string): number =>
    Math.max(0, ...stopped.flatMap((one) => (one.server === name ? Math.min(one.toMs ?? endMs, endMs) - allMs : [])))
  const offMs = past.servers.reduce((leastMs, name) => Math.min(leastMs, stoppedMs(name)), Infinity)
  if (offMs > 0 && lengthMs - offMs < STARTING_MS) {
    for (const one of gone) explained.add(one)
    const whole = past.servers.length === 1 ? `${past.servers[0]} was` : 'All servers were'
    return { atMs: fromMs, toMs, text: `${whole} stopped for ${formatDuration(lengthMs)}.`, isOutage: false }
  }
  const before = [...new Set(gaps.flatMap((gap) => gap.before ?? []))]
  const after = [...new Set(gaps.flatMap((gap) => gap.after ?? []))]
  const isOutage = isLong(gaps[0], past.toMs)
  // Do not report quick leader transfers for rebalancing or a rolling restart.
  if (!isOutage && !gone.some((one) => before.includes(one.server) && !planned.has(one))) return undefined
  for (const one of gone) explained.add(one)
  const names = formatList(namesOf(known, gaps))
  const why = whyOf(known, gaps, gone, before, after)
  const what = isOutage
    ? `For ${formatDuration(lengthMs)}${toMs === undefined ? ' until now' : ''} nothing could be written to ${names}, because ${why}.`
    : `Within ${formatDuration(lengthMs)} ${names} got another leader, because ${why}.`
  const isNew = after.length > 0 && after.join() !== before.join()
  const then = isNew ? ` ${formatList(after)} led from then on.` : ''
  return { atMs: fromMs, toMs, text: `${what}${then}${gone.map(backAfter).join('')}`, isOutage }
}

/** Returns the largest set of servers that were down at the same time during a write outage starting at `fromMs`. */
function awayTogether(gone: readonly Downtime[], fromMs: number): readonly Downtime[] {
  const groups = gone.map((one) => {
    const atMs = Math.max(one.fromMs, fromMs)
    return gone.filter((other) => other === one || (other.fromMs <= atMs && (other.toMs ?? Infinity) > atMs))
  })
  return groups.reduce((most, group) => (group.length > most.length ? group : most), [])
}

/** Names the down servers that caused an outage by loss of quorum, or returns undefined if the quorum was not lost. */
function missingOf({ past }: Known, gaps: readonly WriteGap[], gone: readonly Downtime[]): string | undefined {
  const replicaSets = gaps.map(({ spaces: [first] }) => past.spaces.get(first)?.servers ?? past.servers)
  const absent = awayTogether(gone, Math.min(...gaps.map(({ fromMs }) => fromMs))).filter(({ server }) =>
    replicaSets.some((servers) => servers.includes(server)),
  )
  const names = [...new Set(absent.map(({ server }) => server))]
  const hasLost = (servers: readonly string[]): boolean =>
    names.filter((name) => servers.includes(name)).length * 2 >= servers.length
  if (names.length === 0 || !replicaSets.every(hasLost)) return undefined
  const ways = new Set(absent.map(({ how }) => how))
  const how = ways.size === 1 ? (absent[0]?.how ?? '') : 'was away'
  const verb = names.length > 1 ? how.replace('was ', 'were ') : how
  const [size = 0, ...otherSizes] = new Set(replicaSets.map(({ length }) => length))
  if (past.servers.length === 1) return `${formatList(names)} ${verb}`
  if (gaps.every(isOfAvailableSpace)) return `${formatList(names)} ${verb}, and there is no other replica`
  // Omit "N of M are needed" if the affected spaces have different replication factors, and so different quorums.
  if (otherSizes.length > 0) return `${formatList(names)} ${verb}`
  if (size === 1) return `${formatList(names)} ${verb}, and there is no other replica`
  const what = size === past.servers.length ? 'servers' : 'replicas'
  return `${formatList(names)} ${verb}, and ${Math.floor(size / 2) + 1} of ${size} ${what} are needed`
}

/** Wording for the causes of write outages with servers running. */
const OUTAGE_CAUSES: Readonly<Record<NonNullable<WriteGap['why']>, string>> = {
  quota: 'the quota was reached',
  damage: 'a replica was corrupt',
  disks: 'no running replica could persist writes, as happens when disks are full or hang',
}

function whyOf(
  known: Known,
  gaps: readonly [WriteGap, ...WriteGap[]],
  gone: readonly Downtime[],
  before: readonly string[],
  after: readonly string[],
): string {
  const { past } = known
  const fromMs = Math.min(...gaps.map((gap) => gap.fromMs))
  const toMs = Math.max(...gaps.map((gap) => gap.toMs ?? past.toMs))
  const [{ why }] = gaps
  if (why !== undefined && gaps.every((gap) => gap.why === why)) return OUTAGE_CAUSES[why]
  const missing = missingOf(known, gaps, gone)
  if (missing !== undefined) return missing
  // An available space is down only if all its replicas are. They have moved since, so the servers cannot be named.
  if (gaps.every(isOfAvailableSpace)) return 'no replica was running'
  const leaders = gone.filter(({ server }) => before.includes(server))
  if (leaders.length > 0) return leaders.map(({ server, how }) => `${server} led and ${how}`).join(', and ')
  const cut = past.events.flatMap((event) =>
    event.type === 'away' && event.sinceMs >= fromMs - TOGETHER_MS && event.sinceMs <= toMs
      ? [event.by, event.server]
      : [],
  )
  const led = `${formatList(before)} led and`
  // If the former leader recorded no events (an older version), all that is known is that it stopped responding.
  if (before.every((name) => past.events.every(({ by }) => by !== name))) return `${led} stopped answering`
  if (before.some((name) => cut.includes(name)))
    return `${led} ${before.length > 1 ? 'were' : 'was'} partitioned from other servers`
  return before.join() === after.join()
    ? `${led} could not replicate writes to a quorum`
    : `${led} did not answer in time`
}

function backAfter({ server, fromMs, toMs }: Downtime): string {
  return toMs === undefined ? '' : ` ${server} was back after ${formatDuration(toMs - fromMs)}.`
}

function aboutAway(one: Downtime): Incident {
  const { server, fromMs, toMs, how } = one
  return { atMs: fromMs, toMs, text: `${server} ${how}. There was no outage.${backAfter(one)}`, isOutage: false }
}

/** Finds rolling restarts, as in an upgrade, so that each is reported as one incident. */
function rollingRestartsIn(away: readonly Downtime[]): readonly (readonly [Downtime, ...Downtime[]])[] {
  const chains: [Downtime, ...Downtime[]][] = []
  for (const one of away) {
    if (one.how !== 'was stopped' || one.toMs === undefined) continue
    const chain = chains.at(-1)
    const last = chain?.at(-1)
    const isNext =
      last?.toMs !== undefined &&
      one.server !== last.server &&
      one.fromMs >= last.toMs - TOGETHER_MS &&
      one.fromMs - last.toMs < NEXT_RESTART_MS
    if (chain !== undefined && isNext) chain.push(one)
    else chains.push([one])
  }
  return chains.filter(({ length }) => length > 1)
}

function aboutRestarts(
  chain: readonly [Downtime, ...Downtime[]],
  outages: readonly Outage[],
  { toMs: nowMs }: ClusterHistory,
): Incident {
  const names = [...groupBy(chain, ({ server }) => server).keys()]
  const longestMs = Math.max(...chain.map(({ fromMs, toMs = nowMs }) => toMs - fromMs))
  const [{ fromMs }] = chain
  const toMs = chain.at(-1)?.toMs
  const isCalm = !outages.some((one) => one.fromMs < (toMs ?? nowMs) && (one.toMs ?? nowMs) > fromMs)
  const text = `${formatList(names)} were restarted one after another, each within ${formatDuration(longestMs)}.`
  return { atMs: fromMs, toMs, text: `${text}${isCalm ? ' There was no outage.' : ''}`, isOutage: false }
}
