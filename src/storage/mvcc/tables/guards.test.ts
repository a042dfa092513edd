/** The order in which the guards of one table replace each other. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createOrderedEngine } from '../../../../test/support/ordered-engine.ts'
import { spaceId } from '../../../platform/base/index.ts'
import { TableGuards } from './guards.ts'

test('a late or repeated guard neither lifts a drop nor replaces the next table, also after a restart', () => {
  const engine = createOrderedEngine()
  const open = () =>
    new TableGuards(engine, spaceId(1), { revision: () => 1, hasMoved: () => false, onWork: undefined })
  const guardOf = (generation: number, isDropped: boolean) => ({ table: 't', perTenant: false, generation, isDropped })
  const [first, dropped, next] = [guardOf(5, false), guardOf(5, true), guardOf(9, false)]
  const states = [first, dropped, first, next, dropped, first].map((guard) => {
    open().apply(guard, engine.writer)
    return open().of('t')
  })
  assert.deepEqual(states, [first, dropped, dropped, next, next, next])
})
