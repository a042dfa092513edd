/** Where new blobs go if some servers are away or full. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { Shard } from './records.ts'
import type { ShardChoiceContext } from './shard-choice.ts'
import { createShardChoice } from './shard-choice.ts'

const server = (number: number) => memberId(BigInt(number + 1))
/** The shard N has copies on the servers N, N + 1 and N + 2, counted in a circle of five. */
const serversOf = (shard: number): readonly number[] => [0, 1, 2].map((at) => (shard + at) % 5)
const shardOf = (number: number): Shard => ({
  number,
  revision: 1,
  copies: serversOf(number).map((on) => ({ id: server(on), server: server(on), state: 'stays', reason: 'created' })),
})

function begin(unable: Readonly<Record<number, object>>) {
  const simulation = createSimulation({ seed: 1 })
  const places = [0, 1, 2, 3, 4].map((on) =>
    Object.assign({ server: server(on), address: on, awayMs: 0, isFull: false }, unable[on]),
  )
  const context = { world: simulation.process('a').world, self: server(0), map: { get: shardOf }, places: () => places }
  const choice = createShardChoice(context as unknown as ShardChoiceContext)
  /** The servers with copies of the shards that are chosen. */
  const chosen = (): readonly number[] => {
    const shards = Array.from({ length: 40 }, () => choice.choose())
    return [...new Set(shards.flatMap((shard) => (shard === undefined ? [] : serversOf(shard))))].sort((a, b) => a - b)
  }
  return { choice, chosen, pass: (ms: number) => simulation.run({ untilMs: simulation.nowMs + ms }) }
}

test('a blob goes to servers that can all take it, if there are such', () => {
  assert.deepEqual(begin({}).chosen(), [0, 1, 2, 3, 4])
  for (const reason of [{ awayMs: 1 }, { isFull: true }, { address: undefined }])
    assert.deepEqual(begin({ 3: reason }).chosen(), [0, 1, 2, 4])
  // Two of three copies are enough if no shard has all of them.
  assert.equal(begin({ 1: { awayMs: 1 }, 3: { awayMs: 1 } }).chosen().length, 5)
  assert.deepEqual(begin({ 0: { awayMs: 1 }, 1: { awayMs: 1 }, 2: { awayMs: 1 }, 3: { awayMs: 1 } }).chosen(), [])
})

test('a server that had no room is left out for a while, and a name that was ready for it is not used', () => {
  const { choice, chosen, pass } = begin({})
  assert.deepEqual([choice.isGood(3), choice.isGood(0)], [true, true])
  choice.onFull(server(4))
  assert.deepEqual([chosen(), choice.isGood(3), choice.isGood(0)], [[0, 1, 2, 3], false, true])
  pass(61_000)
  assert.deepEqual([chosen(), choice.isGood(3)], [[0, 1, 2, 3, 4], true])
})
