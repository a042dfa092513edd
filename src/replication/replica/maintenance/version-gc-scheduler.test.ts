import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createVersionGcScheduler, type VersionGcContext } from './version-gc-scheduler.ts'

/** Returns when old versions are removed, if a range pins them until `pinnedUntilMs`. */
function removedAtMs(pinnedUntilMs: number): number | undefined {
  let nowMs = 0
  let removedMs: number | undefined
  const timers: (() => void)[] = []
  const setTimer = (delayMs: number, callback: () => void): void =>
    void timers.push(() => {
      nowMs += delayMs
      callback()
    })
  const store = {
    hasOldVersions: () => removedMs === undefined,
    indexMaintenance: { hasWork: () => false },
    hasPinnedVersions: () => nowMs < pinnedUntilMs,
    removeOldVersions: () => (removedMs = nowMs) >= 0,
  }
  const scheduler = createVersionGcScheduler({
    world: { clock: { monotonicMs: () => nowMs, setTimer } },
    engine: { applyBatch: (_group: unknown, _index: unknown, write: () => void) => write() },
    store: () => store,
    ifWhole: () => ({ store }),
    isHeld: () => false,
    isNeeded: () => false,
    wake: () => scheduler.slice(),
  } as unknown as VersionGcContext)
  scheduler.slice()
  for (const fire of timers) fire()
  return removedMs
}

test('garbage collection waits for a range at a compacted revision, for a minute at most', () => {
  assert.deepEqual([0, 5_000, 1_000_000].map(removedAtMs), [0, 5_000, 60_000])
})
