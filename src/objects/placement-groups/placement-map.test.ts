/** Tests the check for blob replicas that the home group's leader makes before removing a server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import { encodePlacementGroup } from './records.ts'
import { createPlacementMap, type PlacementMap } from './placement-map.ts'
import { placementGroupKey, type PrefixWatcher } from '../metadata/index.ts'

const recordOf = (revision: number, servers: readonly number[]): KeyValue => ({
  key: placementGroupKey(0),
  value: encodePlacementGroup({
    copies: servers.map((server) => ({
      id: memberId(BigInt(100 + server)),
      server: memberId(BigInt(server)),
      state: 'stays',
      reason: 'created',
    })),
  }),
  modRevision: revision,
  createRevision: 1,
  version: 1,
  lease: 0n,
})

type Stage = { record: KeyValue; isReached: boolean }

const mapOf = (world: World, stage: Stage): PlacementMap =>
  createPlacementMap({
    world,
    metadata: {
      exists: () => true,
      range: (_prefix: string, _untilMs: number, done: (response: unknown) => void) =>
        void world.clock.setTimer(5, () =>
          done(stage.isReached ? { kvs: [stage.record], more: false, count: 1 } : undefined),
        ),
      follow({ onRead, onConnected: onHearing }: PrefixWatcher) {
        onRead([stage.record])
        onHearing?.(true)
        return () => {}
      },
    } as unknown as Parameters<typeof createPlacementMap>[0]['metadata'],
    places: () => [],
    passFence() {},
    onChange() {},
    onNew() {},
    onLoad() {},
  })

test('a server counts as empty only after a fresh read, even if the watch is stale', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const stage = { record: recordOf(5, [1, 2, 3]), isReached: true }
  const map = mapOf(world, stage)
  const four = memberId(4n)
  const pass = (ms: number): void => void simulation.run({ untilMs: simulation.nowMs + ms })
  map.start()
  pass(100)
  assert.deepEqual([map.isOn(four), map.mayBeOn(four)], [false, true])
  pass(100)
  assert.equal(map.mayBeOn(four), false)
  // The placement group moves from server 2 to 4 while this server is partitioned and its watch is stale.
  stage.isReached = false
  stage.record = recordOf(9, [1, 4, 3])
  pass(60_000)
  assert.equal(map.mayBeOn(four), true)
  stage.isReached = true
  pass(60_000)
  assert.equal(map.mayBeOn(four), true)
  pass(100)
  assert.equal(map.mayBeOn(four), true)
  map.close()
})

test('a server that still has replicas does not block another from leaving', () => {
  const simulation = createSimulation({ seed: 1 })
  const map = mapOf(simulation.process('a').world, { record: recordOf(5, [1, 2, 3]), isReached: true })
  const [three, four] = [memberId(3n), memberId(4n)]
  map.start()
  // The leader polls all leaving servers repeatedly, in the same order.
  const ask = (): readonly boolean[] => [map.mayBeOn(three), map.mayBeOn(four)]
  for (let i = 0; i < 3; i++) {
    ask()
    simulation.run({ untilMs: simulation.nowMs + 100 })
  }
  assert.deepEqual(ask(), [true, false])
  map.close()
})
