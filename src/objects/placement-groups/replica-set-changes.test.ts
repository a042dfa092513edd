/** Tests the batching of replica set changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latin1, memberId, ok } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import type { PlacementGroup } from './records.ts'
import { createChanges } from './replica-set-changes.ts'

const id = memberId(1n)
const group = (number: number): PlacementGroup => ({
  number,
  revision: 7,
  copies: [{ id, server: id, state: 'stays', reason: 'created' }],
})

test('concurrent changes share a transaction, each with its own compare, and none is applied twice', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const sent: (readonly RequestOp[])[] = []
  let responses = 0
  const change = createChanges(world, {
    commit({ success }, _patience, done) {
      sent.push(success)
      done(ok({ succeeded: true, responses: [] }))
    },
  })
  // Two changes target the first placement group.
  for (const number of [0, 0, 1, 2]) change(group(number), [], (answered) => void (responses += Number(answered.ok)))
  simulation.run({ untilMs: simulation.nowMs + 1_000 })
  const conditions = sent.map((ops) =>
    ops.map((op) => (op.type === 'txn' ? op.txn.compare.map(({ key }) => latin1(key)).join() : op.type)),
  )
  assert.deepEqual([conditions, responses], [[['s/00', 's/01', 's/02'], ['s/00']], 4])
})
