import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextBackfill, type BackfillState, type Pending } from './backfill.ts'

type Repairs = Readonly<Record<string, Pending['repair'] | 'rebalancing'>>

/** The states after observations that are a minute apart. */
function statesAfter(...observations: readonly Repairs[]): string {
  let state: BackfillState = { type: 'starting' }
  const types = observations.map((repairs, minute) => {
    const all = Object.entries(repairs).map(([name, repair]): Pending => ({
      name,
      kind: 'strong',
      repair: repair === 'rebalancing' ? 'complete' : repair,
      isMoving: repair === 'rebalancing' || repair === 'copying',
    }))
    state = nextBackfill(state, all, minute * 60_000)
    return state.type
  })
  return types.join(' ')
}

test('a backfill holds for as long as it copies, and only once', () => {
  const copying = { a: 'copying', b: 'no-quorum' } as const
  assert.equal(statesAfter(copying, copying, { a: 'complete' }, copying), 'holding holding finished finished')
})

test('a move that does not start holds only while it may be queued', () => {
  const queued = { a: 'waiting', b: 'rebalancing' } as const
  assert.equal(statesAfter(queued, queued, { a: 'waiting' }, { a: 'waiting' }), 'holding holding holding released')
})

test('what cannot move holds again once it can, but a later repair does not', () => {
  const stuck = { a: 'no-source' } as const
  assert.equal(
    statesAfter(stuck, stuck, { ...stuck, b: 'copying' }, { a: 'copying' }, { b: 'copying' }),
    'holding released released holding finished',
  )
})

test('moves that complete between polls keep it holding', () => {
  const last = { c: 'waiting' } as const
  assert.equal(
    statesAfter({ a: 'waiting', b: 'waiting', ...last }, { b: 'waiting', ...last }, last, last),
    'holding holding holding released',
  )
})
