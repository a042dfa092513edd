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
  readonly files: Pick<MetadataSpace, 'exists' | 'range'>
  /** The expected number of blob servers, including those not started yet. */
  readonly expected: () => number
}

/** Each server's statistics per placement group. Unreachable servers are absent. */
type TalliesByServer = ReadonlyMap<MemberId, ReadonlyMap<number, PlacementGroupStats>>

const TIMEOUT_MS = 3_000

export const listTallies = (
  tallies: Pick<GroupStatsTable, 'get'> | undefined,
  roomBytes: number,
): BlobStatsResponse => ({
  roomAndOne: Number.isFinite(roomBytes) ? Math.floor(roomBytes) + 1 : 0,
  shards: Array.from({ length: PLACEMENT_GROUPS }, (_, shard) => shard).flatMap((shard) => {
    const tally = tallies?.get(shard)
    return tally === undefined ? [] : [{ shard, ...tally }]
  }),
})

export function createInspection(context: InspectionContext): InspectBlobs {
  const { world, files } = context
  return (without, untilMs, done) => {
    if (!files.exists()) return done({ servers: [], away: new Set(), endangered: new Set(), missing: 0 })
    return files.range(GROUP_RECORDS, untilMs, (answer) => {
      if (answer === undefined) return done(undefined)
      const shards = new Map<number, PlacementGroupRecord>()
      for (const { key, value } of answer.kvs) {
        const record = decodePlacementGroup(value)
        if (record.ok) shards.set(Number.parseInt(latin1(key).slice(GROUP_RECORDS.length), 16), record.value)
      }
      const askedUntilMs = Math.min(untilMs, world.clock.monotonicMs() + TIMEOUT_MS)
      return pollAll(context, askedUntilMs, (answers) => {
        const reported = new Map(Array.from(answers, ([server, tallies]) => [server, byShard(tallies)]))
        const { servers, endangered } = assessGroups(shards, reported, without)
        const all = withFull(servers, answers)
        done({
          servers: all,
          endangered,
          away: unreachableOf(context, reported),
          missing: missingIn(shards, reported, context.expected()),
        })
      })
    })
  }
}

const unreachableOf = ({ places }: Pick<InspectionContext, 'places'>, reported: TalliesByServer): ReadonlySet<bigint> =>
  new Set(places().flatMap(({ server }) => (reported.has(server) ? [] : [server])))

/** Flags the servers with a full disk in the blob statistics, and adds those that are full but hold no blobs. */
const withFull = (servers: readonly ServerBlobStats[], answers: Survey): readonly ServerBlobStats[] => {
  const isFull = (id: bigint): boolean => answers.get(memberId(id))?.roomAndOne === 1
  const others = Array.from(answers.keys()).filter((id) => servers.every((one) => one.memberId !== id))
  return [
    ...servers.map((one) => ({ ...one, isFull: isFull(one.memberId) })),
    ...others.filter(isFull).map((id) => Object.assign({}, NOTHING, { memberId: id, isFull: true })),
  ]
}

/** Counts the blob replicas missing relative to the achievable replication factor. */
function missingIn(
  shards: ReadonlyMap<number, PlacementGroupRecord>,
  reported: TalliesByServer,
  expected: number,
): number {
  const possible = Math.min(DEFAULT_REPLICAS, expected)
  let missing = 0
  for (const [shard, { copies }] of shards) {
    const blobs = Math.max(0, ...Array.from(reported.values(), (tallies) => tallies.get(shard)?.blobs ?? 0))
    missing += blobs * Math.max(0, possible - copies.filter(({ state }) => state !== 'leaving').length)
  }
  return missing
}

const byShard = ({ shards }: BlobStatsResponse): ReadonlyMap<number, PlacementGroupStats> =>
  new Map(shards.map((tally) => [tally.shard, tally]))

/**
 * Finds the placement groups that would have no verified complete replica if the servers in `without` were lost. If
 * `without` is empty, any reachable replica suffices, because incomplete replicas may complement each other.
 */
export function assessGroups(
  shards: ReadonlyMap<number, PlacementGroupRecord>,
  reported: TalliesByServer,
  without: readonly bigint[],
): Pick<BlobHealth, 'servers' | 'endangered'> {
  const servers = new Map<MemberId, ServerBlobStats>()
  const endangered = new Set<number>()
  for (const [shard, record] of shards) {
    const all = record.copies.flatMap(({ server }) => reported.get(server)?.get(shard) ?? [])
    // Before any anti-entropy pass, the placement group's blob count is unknown, so assume one blob.
    const blobs = all.length === 0 ? 1 : Math.max(...all.map((tally) => tally.blobs))
    for (const replica of record.copies) {
      if (replica.state === 'leaving') continue
      const { server } = replica
      const before = servers.get(server) ?? { ...NOTHING, memberId: server, isAway: !reported.has(server) }
      const tally = reported.get(server)?.get(shard)
      servers.set(server, {
        ...before,
        parts: before.parts + (tally?.blobs ?? blobs),
        bytes: before.bytes + (tally?.bytes ?? 0),
        late: before.late + (tally?.late ?? (before.isAway || replica.state === 'joining' ? blobs : 0)),
        unchecked:
          before.unchecked + (tally === undefined && !before.isAway && replica.state !== 'joining' ? blobs : 0),
      })
    }
    const left = completeReplicas(record).filter(({ server }) => !without.includes(server) && reported.has(server))
    const isSafe = left.some(({ server }) => without.length === 0 || reported.get(server)?.get(shard)?.late === 0)
    if (!isSafe) endangered.add(shard)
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
