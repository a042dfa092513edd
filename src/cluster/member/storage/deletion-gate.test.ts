import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DeletionGate, type DeletingSpace, type DeletionGateHost, type DeletionVerdict } from './deletion-gate.ts'

const MIB = 2 ** 20
const clock = { monotonicMs: () => 0, setTimer: () => ({ cancel() {} }) } as never

/** A space in which every delete removes 3,000 records of 1 kB. */
const space = {
  clock,
  keptHistoryBytes: () => 0,
  store: () => store,
} as unknown as DeletingSpace
const store = {
  sizeOfEntries: () => 0,
  *scanDeletion(_targets: unknown, visit: (key: Uint8Array, value: Uint8Array, storedBytes: number) => boolean) {
    for (let i = 0; i < 3_000; i++) visit(new Uint8Array(8), new Uint8Array(0), 1_000)
    yield* []
  },
}

test('an admitted delete takes its room from the next one until it is applied', () => {
  const usage = { sizeBytes: 64 * MIB, freeBytes: 10 * MIB, inUseBytes: 50 * MIB, reusableBytes: 0, reservedBytes: 0 }
  const host = {
    storage: { diskUsage: () => ({ ...usage, dirtyBytes: 0, arePagesPinned: false }) },
    inFlightBytes: () => 0,
    makeRoom: () => false,
    flush: (done: () => void) => done(),
  } as unknown as DeletionGateHost
  const timers: (() => void)[] = []
  const gate = new DeletionGate(
    { clock: { monotonicMs: () => 0, setTimer: (_ms: number, run: () => void) => timers.push(run) } as never },
    host,
  )
  const verdicts: DeletionVerdict[] = []
  const admit = () => gate.admit(space, [{ lease: 1n }], (verdict) => verdicts.push(verdict))
  const release = (at: number) => (verdicts[at] as { release: () => void }).release()

  admit()
  admit()
  assert.equal(verdicts.length, 1, 'the second waits')
  assert.ok(gate.inFlightBytes > 3_000_000)
  release(0)
  timers.shift()?.()
  assert.equal(verdicts.length, 2)
  release(1)
  assert.equal(gate.inFlightBytes, 0)
})
