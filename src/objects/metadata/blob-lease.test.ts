/** Tests the lifetime of blob upload leases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, ok } from '../../platform/base/index.ts'
import type { TrackedLease } from '../../client/rpc/keep-alive-stream.ts'
import { createSimulation } from '../../lab/index.ts'
import { createBlobLeases, type LeaseRef } from './blob-lease.ts'

/** `kept` holds the leases being renewed, every 15 seconds while the space is reachable. */
function begin() {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const kept = new Map<bigint, TrackedLease>()
  const stage = {
    isReached: true,
    kept: () => Array.from(kept.keys()),
    pass(ms: number) {
      for (const endMs = simulation.nowMs + ms; simulation.nowMs < endMs;) {
        simulation.run({ untilMs: Math.min(endMs, simulation.nowMs + 15_000) })
        if (stage.isReached) for (const { onRenewed: onKept } of kept.values()) onKept?.(world.clock.monotonicMs())
      }
    },
    take(): LeaseRef | undefined {
      let taken: LeaseRef | undefined
      leases.take(world.clock.monotonicMs() + 1_000, (lease) => void (taken = lease.ok ? lease.value : undefined))
      return taken
    },
  }
  let granted = 0n
  const leases = createBlobLeases(world, {
    grantLease: (_seconds, _untilMs, done) =>
      done(stage.isReached ? ok(++granted) : err({ code: 'ServiceUnavailable', message: '' })),
    leases: { add: (lease) => void kept.set(lease.id, lease), remove: (id) => void kept.delete(id) },
  })
  return stage
}

test('a long upload’s lease is renewed after later uploads get a new one', () => {
  const stage = begin()
  const long = stage.take()
  stage.pass(20_000)
  // The object metadata space loses its quorum for a while.
  stage.isReached = false
  stage.pass(30_000)
  assert.equal(stage.take(), undefined)
  stage.isReached = true
  const later = stage.take()
  assert.deepEqual([long?.id, later?.id], [1n, 2n])
  assert.deepEqual(stage.kept(), [1n, 2n])
  // Releasing a lease twice does not drop other references.
  const beside = stage.take()
  later?.release()
  later?.release()
  long?.release()
  assert.deepEqual([beside?.id, stage.kept()], [2n, [2n]])
})

test('uploads share a lease, which is rotated so that it eventually expires', () => {
  const stage = begin()
  const ids = new Set<bigint | undefined>()
  for (let minute = 0; minute < 60; minute++) {
    const taken = stage.take()
    ids.add(taken?.id)
    stage.pass(60_000)
    taken?.release()
  }
  assert.equal(ids.size, 6)
  assert.deepEqual(stage.kept(), [])
})
