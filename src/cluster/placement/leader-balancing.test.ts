/** Leader transfer planning, on cluster descriptions without running servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId, type MemberId } from '../../platform/base/index.ts'
import { planLeaderTransfer, type LedSpace } from './leader-balancing.ts'

const ids = (...servers: readonly number[]): readonly MemberId[] => servers.map((one) => memberId(BigInt(one)))

/** The first server leads. */
const spacesOn = (...copies: readonly (readonly number[])[]): readonly LedSpace[] => wishing(undefined, ...copies)

/** Like `spacesOn`, with the servers of the preferred leader zone. */
const wishing = (
  inLeaderZone: readonly MemberId[] | undefined,
  ...copies: readonly (readonly number[])[]
): readonly LedSpace[] =>
  copies.map((servers, i) => {
    const [leader, ...others] = ids(...servers)
    return { space: groupId(i + 2), leader: leader as MemberId, others, inLeaderZone }
  })

/** Returns a function that draws whole numbers below the given one. */
function drawing(seed: number): (below: number) => number {
  let state = seed
  return (below) => {
    state = (state * 1_103_515_245 + 12_345) % 2_147_483_648
    return Math.floor((state / 2_147_483_648) * below)
  }
}

/** Applies each planned transfer at once, checking that none is undone. Returns the final spaces and step count. */
function rest(
  servers: readonly MemberId[],
  first: readonly LedSpace[],
): readonly [spaces: readonly LedSpace[], steps: number] {
  let spaces = first
  const left = new Set<string>()
  for (let steps = 0; ; steps++) {
    const step = planLeaderTransfer(servers, spaces)
    if (step === undefined) return [spaces, steps]
    assert.ok(steps < 10 * spaces.length, 'the steps come to an end')
    assert.ok(
      !left.has(`${step.space} ${step.to}`),
      `space ${step.space} returns to ${step.to}, which has handed it over`,
    )
    left.add(`${step.space} ${step.from}`)
    spaces = spaces.map((one) => {
      if (one.space !== step.space) return one
      assert.ok(one.leader === step.from && one.others.includes(step.to))
      const others = [...one.others.filter((other) => other !== step.to), step.from]
      const { space, inLeaderZone } = one
      return { space, leader: step.to, others, inLeaderZone }
    })
  }
}

/** Returns how many spaces each server leads in the end, and the number of steps. */
function settle(servers: readonly MemberId[], first: readonly LedSpace[]): readonly [counts: number[], steps: number] {
  const [spaces, steps] = rest(servers, first)
  return [servers.map((server) => spaces.filter(({ leader }) => leader === server).length), steps]
}

test('leaders spread to the least loaded servers and converge', () => {
  const all = Array.from({ length: 9 }, () => [1, 2, 3])
  assert.deepEqual(settle(ids(1, 2, 3), spacesOn(...all)), [[3, 3, 3], 6])
  assert.deepEqual(settle(ids(1, 2, 3), spacesOn([1, 2], [1, 2], [2, 3])), [[1, 1, 1], 2])
  assert.deepEqual(settle(ids(1, 2), spacesOn([1, 2], [1, 2], [2, 1])), [[2, 1], 0])
})

test('unreachable servers and servers without replicas get no leaders', () => {
  assert.deepEqual(settle(ids(1, 2), spacesOn([1, 3], [1, 3], [1, 3], [1, 3])), [[4, 0], 0])
  assert.deepEqual(settle(ids(1, 2, 3), spacesOn([1, 2], [1, 2], [1, 2])), [[2, 1, 0], 1])
})

test('for connected placements, leader counts converge to within one', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const draw = drawing(seed)
    // Each space is on three consecutive servers of six, so all servers are connected.
    const copies = Array.from({ length: 24 }, (_, i) => {
      const servers = [i, i + 1, i + 2].map((one) => (one % 6) + 1)
      const first = draw(3)
      return [...servers.slice(first), ...servers.slice(0, first)]
    })
    const [counts] = settle(ids(1, 2, 3, 4, 5, 6), spacesOn(...copies))
    assert.deepEqual(counts, [4, 4, 4, 4, 4, 4], `seed ${seed}`)
  }
})

test('transfers always converge without reversals, and leaders end up in their preferred zone if possible', () => {
  for (let seed = 1; seed <= 2_000; seed++) {
    const draw = drawing(seed)
    const all = ids(...Array.from({ length: 1 + draw(7) }, (_, i) => i + 1))
    const zones = 1 + draw(3)
    const inZone = (zone: number): readonly MemberId[] => all.filter((id) => Number(id) % zones === zone)
    const steady = all.filter(() => draw(5) > 0)
    const spaces = Array.from({ length: draw(20) }, (_, i): LedSpace => {
      const copies = [...all].sort(() => draw(3) - 1).slice(0, 1 + draw(5))
      const [leader, ...others] = copies
      const wish = draw(2) === 0 ? {} : { inLeaderZone: inZone(draw(zones)).filter((id) => copies.includes(id)) }
      return { space: groupId(i + 2), leader: leader as MemberId, others, ...wish }
    })
    const [end] = rest(steady, spaces)
    for (const { space, leader, others, inLeaderZone } of end) {
      const isElsewhere = inLeaderZone !== undefined && steady.includes(leader) && !inLeaderZone.includes(leader)
      assert.ok(
        !isElsewhere || !others.some((id) => inLeaderZone.includes(id) && steady.includes(id)),
        `seed ${seed}: ${space}`,
      )
    }
  }
})

test('zone preference outranks balance, which still holds within the zone', () => {
  const spaces = wishing(ids(1, 2), [3, 1, 2], [3, 1, 2], [3, 1, 2], [3, 1, 2])
  assert.deepEqual(settle(ids(1, 2, 3), spaces), [[2, 2, 0], 4])
  assert.deepEqual(settle(ids(3), spaces), [[4], 0], 'nobody there can lead')
})
