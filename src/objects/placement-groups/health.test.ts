/** Tests the blob health report built from the servers' statistics. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { placementGroupKey, type BlobHealth } from '../metadata/index.ts'
import type { ReplicaPhase, BlobStatsResponse, PlacementGroupStats } from '../../protocol/wire/index.ts'
import { storedAs } from './fake-space.testkit.ts'
import { createInspection, type InspectionContext } from './health.ts'
import { encodePlacementGroup, type GroupReplica } from './records.ts'

const NOW_MS = 5_000
const copyOn = (server: number, state: ReplicaPhase = 'stays'): GroupReplica => {
  const id = memberId(BigInt(server))
  return { id, server: id, state, reason: 'created' }
}
const groupStats = (group: number, told: Partial<PlacementGroupStats> = {}): PlacementGroupStats => ({
  group,
  blobs: 2,
  bytes: 70,
  late: 0,
  lost: 0,
  ...told,
})

type Told = {
  readonly awayMs?: number
  readonly isSilent?: boolean
  readonly roomBytes?: number
  readonly shards?: readonly PlacementGroupStats[]
}

/** Runs the inspection on the first server, which polls the others. */
function inspect(
  servers: readonly Told[],
  groups: readonly (readonly GroupReplica[])[],
  without: readonly bigint[] = [],
) {
  const asked: number[] = []
  const stats = ({ roomBytes = 1e9, shards: known = [] }: Told): BlobStatsResponse => ({
    roomAndOne: roomBytes + 1,
    groups: known,
  })
  const health: (BlobHealth | undefined)[] = []
  createInspection({
    self: memberId(1n),
    places: () => servers.map(({ awayMs = 0 }, i) => ({ server: memberId(BigInt(i + 1)), awayMs, address: i + 1 })),
    localStats: () => stats(servers[0] ?? {}),
    fetchStats(address: number, _untilMs: number, done: (told: BlobStatsResponse | undefined) => void) {
      asked.push(address)
      const told = servers[address - 1] ?? {}
      done(told.isSilent === true ? undefined : stats(told))
    },
    world: { clock: { monotonicMs: () => NOW_MS } },
    metadata: {
      exists: () => true,
      range: (_prefix: string, _untilMs: number, done: (response: unknown) => void) =>
        done({
          kvs: groups.map((copies, group) => storedAs(placementGroupKey(group), encodePlacementGroup({ copies }))),
        }),
    },
    expected: () => servers.length,
  } as unknown as InspectionContext)(without, NOW_MS + 1_000, (told) => void health.push(told))
  const [told] = health
  assert.ok(told !== undefined && health.length === 1)
  const seen = new Map(told.servers.map(({ memberId: id, ...rest }) => [Number(id), rest]))
  return { asked, seen, away: [...told.away].map(Number), endangered: [...told.endangered], missing: told.missing }
}

const WHOLE = { isAway: false, parts: 2, bytes: 70, late: 0, unchecked: 0, isFull: false }

test('a full server is reported, whether or not it holds blobs', () => {
  const having = { shards: [groupStats(0)] }
  const { seen, endangered, missing } = inspect(
    [having, { ...having, roomBytes: 0 }, having, { roomBytes: 0 }, {}],
    [[copyOn(1), copyOn(2), copyOn(3)]],
  )
  const none = { ...WHOLE, parts: 0, bytes: 0 }
  assert.deepEqual(
    [...seen],
    [
      [1, WHOLE],
      [2, { ...WHOLE, isFull: true }],
      [3, WHOLE],
      [4, { ...none, isFull: true }],
    ],
  )
  assert.deepEqual([endangered, missing], [[], 0])
})

test('blobs count as late on joining or unreachable replicas, and as unchecked before anti-entropy', () => {
  const having = { shards: [groupStats(0)] }
  const { asked, seen, away } = inspect(
    [having, {}, {}, { awayMs: 1 }, { isSilent: true }],
    [[copyOn(1), copyOn(2), copyOn(3, 'joining'), copyOn(4), copyOn(5)]],
  )
  const lacking = { ...WHOLE, bytes: 0 }
  assert.deepEqual(
    [...seen],
    [
      [1, WHOLE],
      [2, { ...lacking, unchecked: 2 }],
      [3, { ...lacking, late: 2 }],
      [4, { ...lacking, late: 2, isAway: true }],
      [5, { ...lacking, late: 2, isAway: true }],
    ],
  )
  // A server known to be unreachable is not polled.
  assert.deepEqual(
    [asked, away],
    [
      [2, 3, 5],
      [4, 5],
    ],
  )
})

test('a placement group is at risk if no complete replica remains without the given servers', () => {
  const told = [
    { shards: [groupStats(0), groupStats(1), groupStats(2)] },
    { shards: [groupStats(0), groupStats(1, { late: 1 })] },
    { shards: [groupStats(2)] },
  ]
  const groups = [
    [copyOn(1), copyOn(2)],
    [copyOn(1), copyOn(2)],
    [copyOn(1), copyOn(3, 'joining')],
  ]
  assert.deepEqual(inspect(told, groups).endangered, [])
  assert.deepEqual(inspect(told, groups, [1n]).endangered, [1, 2])
  assert.deepEqual(inspect(told, groups, [2n]).endangered, [])
  assert.deepEqual(inspect(told, groups, [1n, 2n]).endangered, [0, 1, 2])
  // Each placement group has two blobs, and could have one more replica on the third server.
  assert.equal(inspect(told, groups).missing, 3 * 2)
})
