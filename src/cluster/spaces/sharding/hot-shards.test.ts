/** When a hot shard is split, with stubbed servers and metrics. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId, text, utf8 } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { createHotShards } from './hot-shards.ts'

const SELF = memberId(1n)
const OTHER = memberId(2n)
const PART = { number: groupId(2), name: 'users.2' }
const ORDERS = { number: groupId(3), name: 'orders' }

type Described = {
  /** Writes per second to the shard, which this server leads. */
  readonly writes?: number
  /** Writes per second to another space, and its leader. */
  readonly others?: number
  readonly othersLeader?: typeof SELF
  readonly folders?: string
  readonly isConnected?: boolean
}

/** Returns the time in seconds and the key of each split within ten minutes. */
function cutsOf({
  writes = 2_000,
  others = 0,
  othersLeader = OTHER,
  folders = 'abcd',
  isConnected = true,
}: Described): readonly string[] {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const keeping = {
    member: {
      world,
      self: SELF,
      options: {},
      directory: { known: [OTHER], isOptional: () => false },
      links: { isUp: () => isConnected },
    },
    home: { spaces: () => [PART, ORDERS], drained: () => new Set() },
    served: {
      isFull: () => false,
      leaderOf: ({ number }: typeof PART) => (number === PART.number ? SELF : othersLeader),
      statsOf: ({ number }: typeof PART) => ({ writesPerMinute: 60 * (number === PART.number ? writes : others) }),
    },
  }
  const store = {
    compactedRevision: -1,
    revision: 1_000_000,
    sampleWrites: (after: number, count: number) => {
      assert.equal(after, 1_000_000 - 60 * writes)
      return Array.from({ length: count }, (_, n) => utf8(`${folders[n % folders.length]}/${n}`))
    },
  }
  const busy = createHotShards(keeping as never)
  const found: string[] = []
  const look = (): void => {
    const at = busy.splitKeyOf(PART as never, { store } as never)
    if (at !== undefined) found.push(`${Math.round(world.clock.monotonicMs() / 1_000)} ${text(at)}`)
    world.clock.setTimer(1_000, look)
  }
  look()
  simulation.run({ until: () => simulation.nowMs > 200_000 })
  return found
}

test('a persistently hot shard is split at the partition key that halves its writes', () => {
  assert.deepEqual(cutsOf({}), ['90 c/', '180 c/'])
  assert.deepEqual(cutsOf({ writes: 999 }), [])
})

test('a hot shard is not split if no server would benefit', () => {
  assert.deepEqual(cutsOf({ folders: 'a' }), [])
  assert.deepEqual(cutsOf({ others: 1_100 }), [])
  assert.equal(cutsOf({ others: 900 }).length, 2)
  // This server has twice the load of the other.
  assert.equal(cutsOf({ others: 2_000, othersLeader: SELF }).length, 2)
  assert.deepEqual(cutsOf({ isConnected: false }), [])
})
