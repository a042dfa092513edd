import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../../lab/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { trackSpaceSize } from './space-size.ts'

const QUOTA = 100_000
const COST = 100

/** Writes ten times a second to a space that `grow` changes, until one is refused. */
async function load(
  scanMs: number,
  writes: number,
  grow: (space: { size: number; applied: number; removed: number; epoch: number; store: object }) => void,
  everyMs = 100,
) {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('server')
  const space = { size: 0, applied: 0, removed: 0, epoch: 0, store: {} }
  let scans = 0
  const size = trackSpaceSize(world, {
    quotaBytes: QUOTA,
    reportedBytes: () => undefined,
    store: () => space.store,
    appliedBytes: () => space.applied,
    removedBytes: () => ({ atLeast: space.removed, atMost: space.removed }),
    removalEpoch: () => String(space.epoch),
    scan(done) {
      scans++
      const seen = space.size
      const timer = world.clock.setTimer(scanMs, () => done(seen))
      return () => timer.cancel()
    },
  })
  const result = { admitted: 0, refused: 0, longestWaitMs: 0 }
  await simulation.runAsync(async () => {
    for (let i = 0; i < writes && result.refused === 0; i++) {
      const startMs = simulation.nowMs
      size.measure(QUOTA, COST, (sizeBytes) => {
        result.longestWaitMs = Math.max(result.longestWaitMs, simulation.nowMs - startMs)
        if (sizeBytes + COST >= QUOTA) result.refused++
        else {
          result.admitted++
          grow(space)
        }
      })
      await simulation.sleep(everyMs)
    }
  })
  return { ...result, scans, sizeBytes: space.size }
}

const growBy = (bytes: number) => (space: { size: number; applied: number }) => {
  space.size += bytes
  space.applied += bytes
}

test('overwrites of a half-full space do not wait for a slow scan', async () => {
  const { admitted, longestWaitMs } = await load(30_000, 3_000, (space) => {
    space.size = QUOTA / 2
    space.applied += COST
    space.epoch++
  })
  assert.equal(admitted, 3_000)
  assert.ok(longestWaitMs < 1_000, `${longestWaitMs} simulated ms`)
})

test('a space with slow scans takes its whole quota, and at most a quarter more', async () => {
  const { refused, sizeBytes } = await load(60_000, 5_000, growBy(COST))
  assert.ok(refused > 0)
  assert.ok(sizeBytes >= QUOTA - COST && sizeBytes <= QUOTA * 1.25, String(sizeBytes))
})

test('a space with quick scans stops at its quota, also if other servers write most of it', async () => {
  const { refused, sizeBytes } = await load(10, 5_000, growBy(10 * COST))
  assert.deepEqual([refused, sizeBytes], [1, QUOTA])
})

test('a rare write does not wait for a scan after other servers have overwritten the space', async () => {
  const overwrite = (space: { size: number; applied: number; epoch: number }) => {
    space.size = QUOTA / 2
    space.applied += QUOTA
    space.epoch++
  }
  const { admitted, longestWaitMs } = await load(60_000, 5, overwrite, 200_000)
  assert.equal(admitted, 5)
  assert.ok(longestWaitMs < 1_000, `${longestWaitMs} simulated ms`)
})

test('content that passes through a nearly full space causes one scan for each quota written', async () => {
  const { admitted, scans } = await load(10, 3_000, (space) => {
    if (space.size === 0) space.size = space.applied = 0.9 * QUOTA
    space.applied += COST
    space.removed += COST
    space.epoch++
  })
  assert.equal(admitted, 3_000)
  assert.ok(scans >= 3 && scans <= 5, `${scans} scans`)
})

test('a space that keeps a part of what passes through stops at its quota', async () => {
  const { refused, sizeBytes } = await load(10, 5_000, (space) => {
    space.size += COST / 2
    space.applied += COST
    space.removed += COST / 2
    space.epoch++
  })
  assert.deepEqual([refused, sizeBytes], [1, QUOTA - COST])
})

test('a space stops at its quota after a Raft snapshot has reset the counters', async () => {
  let writes = 0
  const { refused, sizeBytes } = await load(10, 5_000, (space) => {
    if (++writes === 1) space.size = space.applied = 0.9 * QUOTA
    else if (writes === 5) Object.assign(space, { store: {}, applied: QUOTA / 2, removed: QUOTA / 2 })
    else growBy(COST)(space)
  })
  assert.deepEqual([refused, sizeBytes], [1, QUOTA - COST])
})
