/**
 * Collects blob statistics from all servers, and finds the placement groups that would be lost without given servers.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { latin1, memberId, DEFAULT_COPIES } from '../../platform/base/index.ts'
import { SHARDS } from '../../storage/blobs/index.ts'
import type { FilesServer, ShardTallies, ShardTally } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ShardRecord } from './records.ts'
import { decodeShard, wholeCopies } from './records.ts'
import type { Survey, SurveyContext } from './survey.ts'
import { askAll } from './survey.ts'
import type { Tallies } from './tally.ts'
import type { FilesHealth, InspectFiles, FilesSpace } from '../metadata/index.ts'
import { SHARD_RECORDS } from '../metadata/index.ts'

export type InspectionContext = SurveyContext & {
  readonly world: Pick<World, 'clock'>
  readonly files: Pick<FilesSpace, 'exists' | 'range'>
  /** The expected number of blob servers, including those not started yet. */
  readonly expected: () => number
}

/** Each server's statistics per placement group. Unreachable servers are absent. */
type TalliesByServer = ReadonlyMap<MemberId, ReadonlyMap<number, ShardTally>>

const PATIENCE_MS = 3_000

export const listTallies = (tallies: Pick<Tallies, 'get'> | undefined, roomBytes: number): ShardTallies => ({
  roomAndOne: Number.isFinite(roomBytes) ? Math.floor(roomBytes) + 1 : 0,
  shards: Array.from({ length: SHARDS }, (_, shard) => shard).flatMap((shard) => {
    const tally = tallies?.get(shard)
    return tally === undefined ? [] : [{ shard, ...tally }]
  }),
})

export function createInspection(context: InspectionContext): InspectFiles {
  const { world, files } = context
  return (without, untilMs, done) => {
    if (!files.exists()) return done({ servers: [], away: new Set(), endangered: new Set(), missing: 0 })
    return files.range(SHARD_RECORDS, untilMs, (answer) => {
      if (answer === undefined) return done(undefined)
      const shards = new Map<number, ShardRecord>()
      for (const { key, value } of answer.kvs) {
        const record = decodeShard(value)
        if (record.ok) shards.set(Number.parseInt(latin1(key).slice(SHARD_RECORDS.length), 16), record.value)
      }
      const askedUntilMs = Math.min(untilMs, world.clock.monotonicMs() + PATIENCE_MS)
      return askAll(context, askedUntilMs, (answers) => {
        const told = new Map(Array.from(answers, ([server, tallies]) => [server, byShard(tallies)]))
        const { servers, endangered } = judge(shards, told, without)
        const all = withFull(servers, answers)
        done({
          servers: all,
          endangered,
          away: awayOf(context, told),
          missing: missingIn(shards, told, context.expected()),
        })
      })
    })
  }
}

const awayOf = ({ places }: Pick<InspectionContext, 'places'>, told: TalliesByServer): ReadonlySet<bigint> =>
  new Set(places().flatMap(({ server }) => (told.has(server) ? [] : [server])))

/** Marks full servers, and adds those that are full but hold no blobs. */
const withFull = (servers: readonly FilesServer[], answers: Survey): readonly FilesServer[] => {
  const isFull = (id: bigint): boolean => answers.get(memberId(id))?.roomAndOne === 1
  const others = Array.from(answers.keys()).filter((id) => servers.every((one) => one.memberId !== id))
  return [
    ...servers.map((one) => ({ ...one, isFull: isFull(one.memberId) })),
    ...others.filter(isFull).map((id) => Object.assign({}, NOTHING, { memberId: id, isFull: true })),
  ]
}

/** Counts the blob replicas missing relative to the achievable replication factor. */
function missingIn(shards: ReadonlyMap<number, ShardRecord>, told: TalliesByServer, expected: number): number {
  const possible = Math.min(DEFAULT_COPIES, expected)
  let missing = 0
  for (const [shard, { copies }] of shards) {
    const blobs = Math.max(0, ...Array.from(told.values(), (tallies) => tallies.get(shard)?.blobs ?? 0))
    missing += blobs * Math.max(0, possible - copies.filter(({ state }) => state !== 'leaving').length)
  }
  return missing
}

const byShard = ({ shards }: ShardTallies): ReadonlyMap<number, ShardTally> =>
  new Map(shards.map((tally) => [tally.shard, tally]))

/**
 * A placement group is safe if a replica verified as complete remains. If `without` is empty, any reachable replica
 * suffices, because incomplete replicas may complement each other.
 */
export function judge(
  shards: ReadonlyMap<number, ShardRecord>,
  told: TalliesByServer,
  without: readonly bigint[],
): Pick<FilesHealth, 'servers' | 'endangered'> {
  const servers = new Map<MemberId, FilesServer>()
  const endangered = new Set<number>()
  for (const [shard, record] of shards) {
    const all = record.copies.flatMap(({ server }) => told.get(server)?.get(shard) ?? [])
    // Before any anti-entropy pass the blob count is unknown, so assume one.
    const blobs = all.length === 0 ? 1 : Math.max(...all.map((tally) => tally.blobs))
    for (const copy of record.copies) {
      if (copy.state === 'leaving') continue
      const { server } = copy
      const before = servers.get(server) ?? { ...NOTHING, memberId: server, isAway: !told.has(server) }
      const tally = told.get(server)?.get(shard)
      servers.set(server, {
        ...before,
        parts: before.parts + (tally?.blobs ?? blobs),
        bytes: before.bytes + (tally?.bytes ?? 0),
        late: before.late + (tally?.late ?? (before.isAway || copy.state === 'joining' ? blobs : 0)),
        unchecked: before.unchecked + (tally === undefined && !before.isAway && copy.state !== 'joining' ? blobs : 0),
      })
    }
    const left = wholeCopies(record).filter(({ server }) => !without.includes(server) && told.has(server))
    const isSafe = left.some(({ server }) => without.length === 0 || told.get(server)?.get(shard)?.late === 0)
    if (!isSafe) endangered.add(shard)
  }
  return { servers: Array.from(servers.values()), endangered }
}

const NOTHING: FilesServer = { memberId: 0n, isAway: false, parts: 0, bytes: 0, late: 0, unchecked: 0, isFull: false }
