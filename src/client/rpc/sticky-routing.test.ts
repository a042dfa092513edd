/** Tests sticky routing for available spaces. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Balancer } from './balancer.ts'
import type { ReplicaRouting } from './replica-routing.ts'
import { createStickyRouting, type FirstServer } from './sticky-routing.ts'

type Known = { healthy: boolean[]; holders: number[]; others: number[] }

/** A routing policy over these servers. Tests may mutate `known`. */
function clientOf(known: Known, draw = 0): FirstServer {
  const balancer: Partial<Balancer> = {
    pick: () => 0,
    get healthy() {
      return known.healthy
    },
  }
  const copies: ReplicaRouting = { first: () => 0, refresh: () => known }
  return createStickyRouting(
    { random: { fraction: () => draw, bytes: () => new Uint8Array(0) } },
    balancer as Balancer,
    copies,
  )
}

test('sticks to a server until it fails, then to the one that responded', () => {
  const known: Known = { healthy: [true, true, true], holders: [], others: [] }
  const client = clientOf(known, 0.5)
  assert.equal(client.first(true), 1)
  client.onResponse?.(1)
  known.holders = [0, 1, 2]
  assert.equal(client.first(false), 1)
  known.healthy = [true, false, true]
  assert.equal(client.first(false), 2)
  // The call failed over.
  client.onResponse?.(0)
  known.healthy = [true, true, true]
  assert.equal(client.first(true), 0)
})

test('leaves a server without a replica if another has one', () => {
  const known: Known = { healthy: [true, true, true], holders: [], others: [0] }
  const client = clientOf(known)
  assert.equal(client.first(true), 0)
  known.holders = [2]
  assert.equal(client.first(true), 2)
  known.healthy = [true, true, false]
  assert.equal(client.first(true), 0)
})

test('clients spread over all replicas, and use any server if none is healthy', () => {
  const known: Known = { healthy: [true, true, true, true], holders: [1, 2, 3], others: [0] }
  const drawn = [0, 0.4, 0.9].map((draw) => clientOf(known, draw).first(true))
  assert.deepEqual(drawn, [1, 2, 3])
  known.healthy = [false, false, false, false]
  assert.equal(clientOf(known).first(true), 0)
})
