/** Tests the choice of placement groups when servers are unreachable or full. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { PlacementGroup } from './records.ts'
import { createGroupChooser, type GroupChooserContext } from './group-chooser.ts'

const server = (number: number) => memberId(BigInt(number + 1))
/** Placement group N has replicas on servers N, N + 1 and N + 2, modulo 5. */
const serversOf = (group: number): readonly number[] => [0, 1, 2].map((at) => (group + at) % 5)
const shardOf = (number: number): PlacementGroup => ({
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
  const choice = createGroupChooser(context as unknown as GroupChooserContext)
  /** The servers of the chosen placement groups. */
  const chosen = (): readonly number[] => {
    const groups = Array.from({ length: 40 }, () => choice.choose())
    return [...new Set(groups.flatMap((group) => (group === undefined ? [] : serversOf(group))))].sort((a, b) => a - b)
  }
  return { choice, chosen, pass: (ms: number) => simulation.run({ untilMs: simulation.nowMs + ms }) }
}

test('a blob goes to a group whose servers are all writable, if there is one', () => {
  assert.deepEqual(begin({}).chosen(), [0, 1, 2, 3, 4])
  for (const reason of [{ awayMs: 1 }, { isFull: true }, { address: undefined }])
    assert.deepEqual(begin({ 3: reason }).chosen(), [0, 1, 2, 4])
  // Two of three replicas suffice if no placement group is fully reachable.
  assert.equal(begin({ 1: { awayMs: 1 }, 3: { awayMs: 1 } }).chosen().length, 5)
  assert.deepEqual(begin({ 0: { awayMs: 1 }, 1: { awayMs: 1 }, 2: { awayMs: 1 }, 3: { awayMs: 1 } }).chosen(), [])
})

test('a full server is avoided for a while, including for groups chosen earlier', () => {
  const { choice, chosen, pass } = begin({})
  assert.deepEqual([choice.isGood(3), choice.isGood(0)], [true, true])
  choice.onFull(server(4))
  assert.deepEqual([chosen(), choice.isGood(3), choice.isGood(0)], [[0, 1, 2, 3], false, true])
  pass(61_000)
  assert.deepEqual([chosen(), choice.isGood(3)], [[0, 1, 2, 3, 4], true])
})
