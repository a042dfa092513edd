/** The cluster ids of spaces, in two clusters with one cluster id that get their identities during the same history. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { clusterId, groupId, logIndex, memberId, spaceId, type ClusterId } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { SpaceChange, SpaceReplica } from '../../../protocol/wire/index.ts'
import { openCatalogue } from '../../../replication/replica/index.ts'
import { openMemory } from '../../../storage/engine/memory.testkit.ts'
import { generationIdOf } from './identity.ts'

const CLUSTER = clusterId(5n)
const HOME = spaceId(1)
const NO_USERS = { user: () => undefined, rootPasswordHash: () => undefined }
const REPLICA: SpaceReplica = { id: memberId(71n), server: memberId(1n), state: 'stays', reason: 'created' }
const STEP = fc.record({
  type: fc.constantFrom('create', 'create', 'create', 'delete', 'identify', 'restart'),
  name: fc.constantFrom('a', 'b', 'c'),
})
type Step = typeof STEP extends fc.Arbitrary<infer Value> ? Value : never
type Generation = { readonly id: ClusterId; readonly predatesIdentity: boolean }

/** Returns each generation as it was created, and checks after every step that those that exist have kept their ids. */
function generationsOf(steps: readonly Step[], identity: bigint): readonly Generation[] {
  const engine = openMemory()
  let catalogue = openCatalogue(engine, HOME)
  const apply = (change: SpaceChange): void =>
    engine.applyBatch(groupId(1), logIndex(1), (writer) => catalogue.apply(change, writer, NO_USERS))
  const generations = new Map<number, Generation>()
  let predatesIdentity = true
  for (const [at, { type, name }] of steps.entries()) {
    const existing = catalogue.spaces.find((space) => space.name === name)
    if (type === 'create') apply({ type, name, wanted: 1, copies: [REPLICA] })
    if (type === 'delete' && existing !== undefined) apply({ type, name, number: existing.number })
    if (type === 'restart') catalogue = openCatalogue(engine, HOME)
    if (type === 'identify') {
      // Each leader proposes an identity of its own, and only the first counts.
      apply({ type, id: identity + BigInt(at) })
      predatesIdentity = false
    }
    for (const { number } of catalogue.spaces) {
      const id = generationIdOf(CLUSTER, number, catalogue.identity)
      if (!generations.has(number)) generations.set(number, { id, predatesIdentity })
      assert.equal(id, generations.get(number)?.id, `step ${at} has changed the id of space ${number}`)
    }
  }
  return [...generations.values()]
}

test('a space never changes its id, and shares it with a twin cluster only if it predates the identity', () => {
  let upgradesBetweenSpaces = 0
  const property = fc.property(fc.array(STEP, { maxLength: 16, size: 'max' }), (steps) => {
    const [own, twins] = [generationsOf(steps, 100n), generationsOf(steps, 200n)]
    assert.equal(new Set(own.map(({ id }) => id)).size, own.length)
    for (const [at, { id, predatesIdentity }] of own.entries()) assert.equal(id === twins[at]?.id, predatesIdentity)
    if (new Set(own.map(({ predatesIdentity }) => predatesIdentity)).size === 2) upgradesBetweenSpaces++
  })
  fc.assert(property, { seed: SEED, numRuns: 60 })
  assert.ok(upgradesBetweenSpaces > 0, 'no cluster had spaces from before and after its identity')
})
