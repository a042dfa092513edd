/** Tests the rebalancer's free space estimates. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId } from '../../platform/base/index.ts'
import type { Capacity } from '../../cluster/placement/index.ts'
import type { BlobStatsResponse } from '../../protocol/wire/index.ts'
import { createCapacityTracker, type CapacityContext } from './capacity.ts'

const server = (number: number) => memberId(BigInt(number))

function begin() {
  const state = {
    nowMs: 10_000,
    asked: 0,
    /** Each server's free space, or undefined if it does not respond. */
    room: new Map<number, number | undefined>([
      [1, 500],
      [2, 300],
      [3, Number.POSITIVE_INFINITY],
    ]),
    /** The servers and replica states of the only placement group. */
    copies: [[1, 'stays']] as (readonly [number, string])[],
  }
  const stats = (number: number): BlobStatsResponse | undefined => {
    const room = state.room.get(number)
    const stats = { group: 7, blobs: 1, bytes: 100 + number, late: 0, lost: 0 }
    return room === undefined ? undefined : { roomAndOne: Number.isFinite(room) ? room + 1 : 0, groups: [stats] }
  }
  const group = () => ({ number: 7, copies: state.copies.map(([on, phase]) => ({ server: server(on), state: phase })) })
  const capacities = createCapacityTracker({
    world: { clock: { monotonicMs: () => state.nowMs } },
    map: { all: () => [group()], get: (number: number) => (number === 7 ? group() : undefined) },
    self: server(1),
    places: () => [1, 2, 3].map((number) => ({ server: server(number), awayMs: 0, address: number })),
    localStats: () => stats(1),
    fetchStats(address: number, untilMs: number, done: (told: BlobStatsResponse | undefined) => void) {
      // The poll timeout must be short, because it blocks rebalancing.
      assert.ok(untilMs > state.nowMs && untilMs <= state.nowMs + 2_000)
      state.asked++
      done(stats(address))
    },
  } as unknown as CapacityContext)
  const ask = (): Capacity => {
    const told: Capacity[] = []
    capacities.poll((room) => void told.push(room))
    assert.ok(told[0] !== undefined && told.length === 1)
    return told[0]
  }
  const leastBytes = (): number => {
    const told: number[] = []
    capacities.minFreeBytes((bytes) => void told.push(bytes))
    return told[0] ?? Number.NaN
  }
  return { state, ask, leastBytes }
}

test('poll results are cached, and an unresponsive server keeps its last value', () => {
  const { state, ask, leastBytes } = begin()
  assert.deepEqual(
    [1, 2, 3, 4].map((number) => ask().of(server(number))),
    [500, 300, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY],
  )
  assert.deepEqual([state.asked, ask().sizeOf(groupId(7)), ask().sizeOf(groupId(8))], [2, 103, 0])
  assert.equal(leastBytes(), 300)
  state.room.set(1, 200).set(2, undefined)
  state.nowMs += 1_999
  assert.deepEqual([ask().of(server(1)), state.asked], [500, 2])
  state.nowMs++
  assert.deepEqual([ask().of(server(1)), ask().of(server(2)), state.asked], [200, 300, 4])
  assert.equal(leastBytes(), 200)
})

test('a replica that joined since the last poll reduces the server’s free space', () => {
  const { state, ask } = begin()
  state.copies.push([2, 'joining'], [3, 'joining'])
  assert.equal(ask().of(server(2)), 300)
  state.copies[1] = [2, 'stays']
  assert.deepEqual([ask().of(server(1)), ask().of(server(2))], [500, 300 - 103])
  state.nowMs += 2_000
  // After a new poll, the server's own figure includes the replica.
  assert.equal(ask().of(server(2)), 300)
})
