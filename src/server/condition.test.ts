/** What the guards of a server pass on from its state, for every combination of that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerOptions } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import type { BlobReplicaSets } from '../objects/placement-groups/index.ts'
import { checkCases } from '../platform/base/cases.testkit.ts'
import { memberId } from '../platform/base/index.ts'
import { createTasks } from '../platform/tasks/index.ts'
import type { World } from '../platform/world/index.ts'
import { manualClock } from '../platform/world/manual-clock.testkit.ts'
import { startGuards } from './condition.ts'

const [SELF, PEER] = [memberId(1n), memberId(2n)]

test('only a server that has joined and is up to date decides on its backfill, and a replaced one is never ready', async () => {
  await checkCases({ word: 'server/condition', count: 150 }, (dice) => {
    const [hasJoined, isReplaced, isBehind, hasVote, isNewcomer] = [0.8, 0.2, 0.4, 0.5, 0.5].map((share) =>
      dice.chance(share),
    )
    const it = { complete: [SELF, PEER], isBehind }
    const world = { clock: manualClock(), random: dice, disk: { readWhole() {} }, endOfTurn() {} } as unknown as World
    let mayVote: (() => boolean) | undefined
    const server = {
      memberId: SELF,
      hasJoined,
      tasks: createTasks(world),
      isReplaced: () => isReplaced,
      requests: { problem: (part: string) => ((part === 'data' ? it.isBehind : !hasVote) ? part : undefined) },
      replicaView: () => ({
        spaces: [{ name: 'a', kind: 'available', wanted: 2, complete: it.complete, joining: [SELF], leaving: [] }],
        eligible: [SELF, PEER],
        isUp: () => true,
        isFull: () => false,
        isReplaced: () => false,
        isNewcomer: (id: bigint) => isNewcomer && id === SELF,
      }),
      announceBackfill() {},
      setVoteCondition: (condition: () => boolean) => (mayVote = condition),
    } as unknown as Server
    const blobs = { lagging: () => [] } as unknown as BlobReplicaSets
    const guards = startGuards(world, {} as ServerOptions, server, blobs, () => undefined)

    // A view that is behind may show no missing replica, and must not end the backfill.
    guards.backfill.problem()
    Object.assign(it, { complete: [PEER], isBehind: false })
    const isCopying = hasJoined && (isNewcomer || (hasVote && isBehind))
    assert.equal(guards.problem()?.split(':')[0], isReplaced ? 'replaced' : isCopying ? 'copying replicas' : undefined)
    if (isCopying) assert.equal(mayVote?.(), false)
  })
})
