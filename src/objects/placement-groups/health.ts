/**
 * Collects blob statistics from all servers, and finds the placement groups that would be lost without given servers.
 */
import { latin1, memberId, DEFAULT_REPLICAS, type MemberId } from '../../platform/base/index.ts'
import { PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import type { ServerBlobStats, BlobStatsResponse, PlacementGroupStats } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { decodePlacementGroup, completeReplicas, type PlacementGroupRecord } from './records.ts'
import { pollAll, type Survey, type SurveyContext } from './poll-servers.ts'
import type { GroupStatsTable } from './group-stats.ts'
import { GROUP_RECORDS, type BlobHealth, type InspectBlobs, type MetadataSpace } from '../metadata/index.ts'

export type InspectionContext = SurveyContext & {
  readonly world: Pick<World, 'clock'>
  readonly metadata: Pick<MetadataSpace, 'exists' | 'range'>
  /** The expected number of blob servers, including those not started yet. */
  readonly expected: () => number
}

/** Each server's statistics per placement group. Unreachable servers are absent. */
type StatsByServer = ReadonlyMap<MemberId, ReadonlyMap<number, PlacementGroupStats>>

const TIMEOUT_MS = 3_000

export const listGroupStats = (
  stats: Pick<GroupStatsTable, 'get'> | undefined,
  roomBytes: number,
): BlobStatsResponse => ({
  roomAndOne: Number.isFinite(roomBytes) ? Math.floor(roomBytes) + 1 : 0,
  groups: Array.from({ length: PLACEMENT_GROUPS }, (_, group) => group).flatMap((group) => {
    const groupStats = stats?.get(group)
    return groupStats === undefined ? [] : [{ group, ...groupStats }]
  }),
})

export function createInspection(context: InspectionContext): InspectBlobs {
  const { world, metadata } = context
  return (without, untilMs, done) => {
    if (!metadata.exists()) return done({ servers: [], away: new Set(), endangered: new Set(), missing: 0 })
    return metadata.range(GROUP_RECORDS, untilMs, (response) => {
      if (response === undefined) return done(undefined)
      const groups = new Map<number, PlacementGroupRecord>()
      for (const { key, value } of response.kvs) {
        const record = decodePlacementGroup(value)
        if (record.ok) groups.set(Number.parseInt(latin1(key).slice(GROUP_RECORDS.length), 16), record.value)
      }
      const pollUntilMs = Math.min(untilMs, world.clock.monotonicMs() + TIMEOUT_MS)
      return pollAll(context, pollUntilMs, (responses) => {
        const reported = new Map(Array.from(responses, ([server, stats]) => [server, byGroup(stats)]))
        const { servers, endangered } = assessGroups(groups, reported, without)
        const all = withFull(servers, responses)
        done({
          servers: all,
          endangered,
          away: unreachableOf(context, reported),
          missing: missingIn(groups, reported, context.expected()),
        })
      })
    })
  }
}

const unreachableOf = ({ places }: Pick<InspectionContext, 'places'>, reported: StatsByServer): ReadonlySet<bigint> =>
  new Set(places().flatMap(({ server }) => (reported.has(server) ? [] : [server])))

/** Flags the servers with a full disk in the blob statistics, and adds those that are full but hold no blobs. */
const withFull = (servers: readonly ServerBlobStats[], responses: Survey): readonly ServerBlobStats[] => {
  const isFull = (id: bigint): boolean => responses.get(memberId(id))?.roomAndOne === 1
  const others = Array.from(responses.keys()).filter((id) => servers.every((member) => member.memberId !== id))
  return [
    ...servers.map((member) => ({ ...member, isFull: isFull(member.memberId) })),
    ...others.filter(isFull).map((id) => Object.assign({}, NOTHING, { memberId: id, isFull: true })),
  ]
}

/** Counts the blob replicas missing relative to the achievable replication factor. */
function missingIn(
  groups: ReadonlyMap<number, PlacementGroupRecord>,
  reported: StatsByServer,
  expected: number,
): number {
  const possible = Math.min(DEFAULT_REPLICAS, expected)
  let missing = 0
  for (const [group, { copies }] of groups) {
    const blobs = Math.max(0, ...Array.from(reported.values(), (stats) => stats.get(group)?.blobs ?? 0))
    missing += blobs * Math.max(0, possible - copies.filter(({ state }) => state !== 'leaving').length)
  }
  return missing
}

const byGroup = ({ groups }: BlobStatsResponse): ReadonlyMap<number, PlacementGroupStats> =>
  new Map(groups.map((stats) => [stats.group, stats]))

/**
 * Finds the placement groups that would have no verified complete replica if the servers in `without` were lost. If
 * `without` is empty, any reachable replica suffices, because incomplete replicas may complement each other.
 */
export function assessGroups(
  groups: ReadonlyMap<number, PlacementGroupRecord>,
  reported: StatsByServer,
  without: readonly bigint[],
): Pick<BlobHealth, 'servers' | 'endangered'> {
  const servers = new Map<MemberId, ServerBlobStats>()
  const endangered = new Set<number>()
  for (const [group, record] of groups) {
    const all = record.copies.flatMap(({ server }) => reported.get(server)?.get(group) ?? [])
    // Before any anti-entropy pass, the placement group's blob count is unknown, so assume one blob.
    const blobs = all.length === 0 ? 1 : Math.max(...all.map((stats) => stats.blobs))
    for (const replica of record.copies) {
      if (replica.state === 'leaving') continue
      const { server } = replica
      const before = servers.get(server) ?? { ...NOTHING, memberId: server, isAway: !reported.has(server) }
      const stats = reported.get(server)?.get(group)
      servers.set(server, {
        ...before,
        parts: before.parts + (stats?.blobs ?? blobs),
        bytes: before.bytes + (stats?.bytes ?? 0),
        late: before.late + (stats?.late ?? (before.isAway || replica.state === 'joining' ? blobs : 0)),
        unchecked:
          before.unchecked + (stats === undefined && !before.isAway && replica.state !== 'joining' ? blobs : 0),
      })
    }
    const left = completeReplicas(record).filter(({ server }) => !without.includes(server) && reported.has(server))
    const isSafe = left.some(({ server }) => without.length === 0 || reported.get(server)?.get(group)?.late === 0)
    if (!isSafe) endangered.add(group)
  }
  return { servers: Array.from(servers.values()), endangered }
}

const NOTHING: ServerBlobStats = {
  memberId: 0n,
  isAway: false,
  parts: 0,
  bytes: 0,
  late: 0,
  unchecked: 0,
  isFull: false,
}
