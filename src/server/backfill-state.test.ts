import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextBackfill, type BackfillState, type Pending } from './backfill-state.ts'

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
    state = nextBackfill(state, all, minute * 60_000, 1_000)
    return state.type
  })
  return types.join(' ')
}

test('a backfill holds for as long as it copies, and only once', () => {
  const copying = { a: 'copying', b: 'no-quorum' } as const
  assert.equal(statesAfter(copying, copying, { a: 'complete' }, copying), 'holding holding finished finished')
})

test('data that a reachable server has holds for ever, also beside data that none has', () => {
  for (const a of ['waiting', 'no-target', 'no-quorum', 'no-margin', 'no-vote'] as const) {
    const stuck = { a, b: 'no-source' } as const
    assert.equal(statesAfter(stuck, stuck, stuck), 'holding holding holding', a)
  }
})

test('what cannot move holds again once it can, but a later repair does not', () => {
  const stuck = { a: 'no-source' } as const
  assert.equal(
    statesAfter(stuck, stuck, { ...stuck, b: 'copying' }, { a: 'copying' }, { b: 'copying' }),
    'holding released released holding finished',
  )
})

test('a slow reconnect does not pass for a lost source', () => {
  const electionTimeoutMs = 10_000
  const sourceless: Pending[] = [{ name: 'a', kind: 'strong', repair: 'no-source', isMoving: false }]
  const first = nextBackfill({ type: 'starting' }, sourceless, 0, electionTimeoutMs)
  const after = (timeouts: number): string =>
    nextBackfill(first, sourceless, timeouts * electionTimeoutMs, electionTimeoutMs).type
  assert.deepEqual([after(4), after(10)], ['holding', 'released'])
})

test('after a release only the stuck placement groups count, or all if they were unknown', () => {
  const blobs = (repair: Pending['repair'], group?: number): Pending => ({
    name: 'object content',
    group,
    kind: 'blobs',
    repair,
    isMoving: repair === 'copying',
  })
  const after = (...observations: readonly Pending[][]): string => {
    let state: BackfillState = { type: 'starting' }
    for (const [minute, all] of observations.entries()) state = nextBackfill(state, all, minute * 60_000, 1_000)
    return state.type
  }
  const stuck = [blobs('no-source', 0)]
  const unknown = [blobs('no-source')]
  assert.equal(after(stuck, stuck, [...stuck, blobs('copying', 1)]), 'released')
  assert.equal(after(stuck, stuck, unknown, [...stuck, blobs('copying', 1)]), 'released')
  assert.equal(after(stuck, stuck, unknown, [blobs('copying', 0)]), 'holding')
  assert.equal(after(unknown, unknown, [blobs('copying', 1)]), 'holding')

  const space = (name: string, repair: Pending['repair']): Pending => ({ ...blobs(repair), name, kind: 'strong' })
  const lost = space('lost', 'no-source')
  const both = [...stuck, lost]
  assert.equal(after(both, both, unknown), 'released')
  assert.equal(after(both, both, [...unknown, lost], [...both, blobs('copying', 1)]), 'released')
  assert.equal(after([lost], [lost], unknown), 'finished')
  assert.equal(after(stuck, stuck, [space('other', 'copying')]), 'finished')
})

test('data that has been repaired after a release no longer counts', () => {
  const [one, both] = [{ a: 'no-source' }, { a: 'no-source', b: 'no-source' }] as const
  assert.equal(statesAfter(both, both, one, { ...one, b: 'copying' }), 'holding released released released')
})

test('a move that can start holds the server again beside stuck data', () => {
  const stuck = { a: 'no-source', b: 'no-source' } as const
  const waiting = { ...stuck, a: 'waiting', c: 'copying' } as const
  assert.equal(statesAfter(stuck, stuck, waiting, waiting), 'holding released holding holding')
})
