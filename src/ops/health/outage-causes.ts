/** Finds the cause of an interval without writes. */
import type { ClusterHistory, Downtime, WriteGap } from './event-history.ts'
import { formatList } from './format.ts'

/** Events within this time of each other count as simultaneous. */
export const TOGETHER_MS = 1_000

export type OutageCause = {
  /** `down`: servers were down. `storage`: an alarm or the disks. `stall`: a leader was slow or partitioned. */
  readonly type: 'down' | 'storage' | 'stall'
  /** The clause after "because". */
  readonly text: string
  /** The downtimes that are to blame, in order of their start. */
  readonly downtimes: readonly Downtime[]
}

/** True if the write outage is of an available space, recognised by its having had no leader. */
export const isOfAvailableSpace = ({ before }: WriteGap): boolean => before === undefined

export const leadersOf = (gaps: readonly WriteGap[], side: 'before' | 'after'): readonly string[] => [
  ...new Set(gaps.flatMap((gap) => gap[side] ?? [])),
]

/** Describes downtimes, as in `S1 and S2 were killed`. */
export function describeDowntimes(downtimes: readonly Downtime[]): string {
  const names = [...new Set(downtimes.map(({ server }) => server))]
  const [first = '', ...others] = new Set(downtimes.map(({ how }) => how))
  const how = others.length === 0 ? first : 'was down'
  return `${formatList(names)} ${names.length > 1 ? how.replace('was ', 'were ') : how}`
}

/** Returns the largest set of servers that were down at the same time during a write outage starting at `fromMs`. */
function downTogether(overlapping: readonly Downtime[], fromMs: number): readonly Downtime[] {
  const groups = overlapping.map((downtime) => {
    const atMs = Math.max(downtime.fromMs, fromMs)
    return overlapping.filter(
      (other) => other === downtime || (other.fromMs <= atMs && (other.toMs ?? Infinity) > atMs),
    )
  })
  return groups.reduce((most, group) => (group.length > most.length ? group : most), [])
}

/** Names the down servers that caused an outage by loss of quorum, or returns undefined if the quorum was not lost. */
function missingOf(
  eventHistory: ClusterHistory,
  gaps: readonly WriteGap[],
  overlapping: readonly Downtime[],
): OutageCause | undefined {
  const replicaSets = gaps.map(({ spaces: [first] }) => eventHistory.spaces.get(first)?.servers ?? eventHistory.servers)
  const absent = downTogether(overlapping, Math.min(...gaps.map(({ fromMs }) => fromMs))).filter(({ server }) =>
    replicaSets.some((servers) => servers.includes(server)),
  )
  const names = [...new Set(absent.map(({ server }) => server))]
  const hasLost = (servers: readonly string[]): boolean =>
    names.filter((name) => servers.includes(name)).length * 2 >= servers.length
  if (names.length === 0 || !replicaSets.every(hasLost)) return undefined
  const cause = (suffix = ''): OutageCause => ({
    type: 'down',
    text: describeDowntimes(absent) + suffix,
    downtimes: absent,
  })
  const [size = 0, ...otherSizes] = new Set(replicaSets.map(({ length }) => length))
  if (eventHistory.servers.length === 1) return cause()
  if (gaps.every(isOfAvailableSpace)) return cause(', and there is no other replica')
  // Omit "N of M are needed" if the affected spaces have different replication factors, and so different quorums.
  if (otherSizes.length > 0) return cause()
  if (size === 1) return cause(', and there is no other replica')
  const noun = size === eventHistory.servers.length ? 'servers' : 'replicas'
  return cause(`, and ${Math.floor(size / 2) + 1} of ${size} ${noun} are needed`)
}

/** Wording for the causes of write outages with servers running. */
const OUTAGE_CAUSES: Readonly<Record<NonNullable<WriteGap['why']>, string>> = {
  quota: 'the quota was reached',
  damage: 'a replica was corrupt',
  disks: 'no running replica could persist writes, as happens when disks are full or hang, or servers are paused',
}

/** `gone` are the downtimes that overlap the gaps. */
export function causeOf(
  eventHistory: ClusterHistory,
  gaps: readonly [WriteGap, ...WriteGap[]],
  overlapping: readonly Downtime[],
): OutageCause {
  const [{ why: reason }] = gaps
  if (reason !== undefined && gaps.every((gap) => gap.why === reason))
    return { type: 'storage', text: OUTAGE_CAUSES[reason], downtimes: [] }
  const missing = missingOf(eventHistory, gaps, overlapping)
  if (missing !== undefined) return missing
  // An available space is down only if all its replicas are. They have moved since, so the servers cannot be named.
  if (gaps.every(isOfAvailableSpace)) return { type: 'down', text: 'no replica was running', downtimes: overlapping }
  const before = leadersOf(gaps, 'before')
  const leaders = overlapping.filter(({ server }) => before.includes(server))
  if (leaders.length === 0) return { type: 'stall', text: describeStall(eventHistory, gaps), downtimes: [] }
  const text = [...new Set(leaders.map(({ server, how }) => `${server} led and ${how}`))].join(', and ')
  return { type: 'down', text, downtimes: leaders }
}

function describeStall(eventHistory: ClusterHistory, gaps: readonly WriteGap[]): string {
  const fromMs = Math.min(...gaps.map((gap) => gap.fromMs))
  const toMs = Math.max(...gaps.map((gap) => gap.toMs ?? eventHistory.toMs))
  const [before, after] = [leadersOf(gaps, 'before'), leadersOf(gaps, 'after')]
  const disconnected = eventHistory.events.flatMap((event) =>
    event.type === 'away' && event.sinceMs >= fromMs - TOGETHER_MS && event.sinceMs <= toMs
      ? [event.by, event.server]
      : [],
  )
  const leadersText = `${formatList(before)} led and`
  // If the former leader recorded no events (an older version), all that is known is that it stopped responding.
  if (before.every((name) => eventHistory.events.every(({ by }) => by !== name)))
    return `${leadersText} stopped answering`
  if (before.some((name) => disconnected.includes(name)))
    return `${leadersText} ${before.length > 1 ? 'were' : 'was'} partitioned from other servers`
  return before.join() === after.join()
    ? `${leadersText} could not replicate writes to a quorum`
    : `${leadersText} did not answer in time`
}
