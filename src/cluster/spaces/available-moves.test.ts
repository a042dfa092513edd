/** Each server's next step in a replica move of an available space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, type MemberId } from '../../platform/base/index.ts'
import type { SpaceReplica } from '../../protocol/wire/index.ts'
import { isHandedOver, nextReplicas } from './available-moves.ts'
import { withoutLost } from './lost-replicas.ts'

const [ONE, TWO, THREE] = [memberId(1n), memberId(2n), memberId(3n)] as const
const copy = (server: MemberId, state: SpaceReplica['state']): SpaceReplica => ({
  id: server,
  server,
  state,
  reason: 'asked',
})

test('a leaving replica is removed only once the remaining ones have all its data', () => {
  const copies = [copy(ONE, 'leaving'), copy(TWO, 'stays'), copy(THREE, 'joining')]
  const next = (...holders: readonly MemberId[]): readonly SpaceReplica[] | undefined =>
    nextReplicas(
      { copies, wanted: 1 },
      ONE,
      {
        vector: new Map(),
        hasAllOf: () => true,
        canBeDeleted: (servers) => holders.some((holder) => servers.includes(holder)),
      },
      () => true,
    )
  assert.equal(next(), undefined)
  assert.equal(next(THREE), undefined)
  assert.deepEqual(next(TWO), copies.slice(1))
})

test('the only replica of an empty space stays until its successor has joined', () => {
  const copies = [copy(ONE, 'leaving'), copy(TWO, 'joining')]
  assert.equal(
    nextReplicas(
      { copies, wanted: 1 },
      ONE,
      { vector: new Map(), hasAllOf: () => true, canBeDeleted: () => true },
      () => true,
    ),
    undefined,
  )
})

test('an unlisted replica is kept, and prompts its peers, until they have all its data', () => {
  const copies = [copy(TWO, 'stays'), copy(THREE, 'leaving')]
  let asked = 0
  const isDone = (...holders: readonly MemberId[]): boolean =>
    isHandedOver(
      { copies },
      {
        vector: new Map(),
        hasAllOf: () => true,
        canBeDeleted: (servers) => holders.some((holder) => servers.includes(holder)),
        requestFromAll: () => void asked++,
      },
    )
  assert.deepEqual([isDone(), isDone(THREE), asked], [false, false, 2])
  assert.deepEqual([isDone(TWO), asked], [true, 2])
})

test('joining replicas become permanent if all complete ones are lost', () => {
  const isLost = ({ server }: SpaceReplica): boolean => server === ONE
  const joining = [copy(TWO, 'joining'), copy(THREE, 'joining')]
  assert.equal(withoutLost({ copies: joining }, isLost), undefined)
  assert.deepEqual(withoutLost({ copies: [copy(ONE, 'leaving'), ...joining] }, isLost), [
    copy(TWO, 'stays'),
    copy(THREE, 'stays'),
  ])
  const next = copy(TWO, 'leaving')
  assert.deepEqual(withoutLost({ copies: [copy(ONE, 'leaving'), next] }, isLost), [next])
  assert.equal(withoutLost({ copies: [copy(ONE, 'leaving')] }, isLost), undefined)
  // A replica is marked leaving before it is unlisted.
  const states = withoutLost({ copies: [copy(ONE, 'stays'), next] }, isLost)?.map(({ state }) => state)
  assert.deepEqual(states, ['leaving', 'leaving'])
})

test('a joining replica is not complete by catching up with an empty leaving one', () => {
  for (const state of ['stays', 'leaving'] as const) {
    const copies = [copy(ONE, state), copy(TWO, 'leaving'), copy(THREE, 'joining')]
    const completes = (covered: readonly MemberId[], writes: number, isReachable: boolean): boolean => {
      const vector = new Map(writes === 0 ? [] : [[1n, writes]])
      const here = { vector, hasAllOf: (server: MemberId) => covered.includes(server), canBeDeleted: () => false }
      return nextReplicas({ copies, wanted: 1 }, THREE, here, () => isReachable) !== undefined
    }
    assert.equal(completes([], 5, false), false)
    assert.equal(completes([TWO], 0, false), false)
    assert.equal(completes([TWO], 5, true), false)
    assert.equal(completes([TWO], 5, false), true)
    assert.equal(completes([ONE, TWO], 0, true), true)
    assert.equal(completes([ONE], 0, true), state === 'stays')
  }
})

test('a leaving replica stays until its successor has caught up', () => {
  const handedOver = { vector: new Map(), hasAllOf: () => true, canBeDeleted: () => true }
  const remaining = (successor: SpaceReplica['state']): number | undefined => {
    const copies = [copy(ONE, 'leaving'), copy(TWO, 'stays'), copy(THREE, successor)]
    return nextReplicas({ copies, wanted: 2 }, ONE, handedOver, () => true)?.length
  }
  assert.deepEqual([remaining('joining'), remaining('stays')], [undefined, 2])
})
