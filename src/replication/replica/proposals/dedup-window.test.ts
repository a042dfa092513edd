/** The deduplication windows, against a set of all applied proposals, and their stored form. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { InvariantViolation } from '../../../platform/base/index.ts'
import { createDedupWindows, WINDOW_SIZE } from './dedup-window.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'

const SERVER = 7n

function origin(
  sequence: number,
  completedBelow = 0,
  incarnation = 1n,
): Parameters<ReturnType<typeof createDedupWindows>['admit']>[0] {
  return { server: SERVER, incarnation, sequence, completedBelow }
}

test('a proposal that reaches the log twice is admitted once', () => {
  const windows = createDedupWindows()
  assert.equal(windows.admit(origin(1)), true)
  assert.equal(windows.admit(origin(1)), false)
  assert.equal(windows.admit(origin(3)), true)
  assert.equal(windows.admit(origin(2)), true)
  assert.equal(windows.admit(origin(3)), false)
  assert.equal(windows.admit(origin(4)), true)
  assert.equal(windows.admit(origin(4)), false)
})

test('a proposal below its server’s completedBelow is no longer admitted', () => {
  const windows = createDedupWindows()
  assert.equal(windows.admit(origin(9, 5)), true)
  assert.equal(windows.admit(origin(4)), false)
})

test('proposals of an earlier incarnation are skipped once a later one is seen', () => {
  const windows = createDedupWindows()
  assert.equal(windows.admit(origin(1, 0, 1n)), true)
  assert.equal(windows.admit(origin(1, 0, 2n)), true)
  assert.equal(windows.admit(origin(2, 0, 1n)), false)
  assert.equal(windows.applied(SERVER, 1n, 1), false)
  assert.equal(windows.applied(SERVER, 2n, 1), true)
})

test('a sequence further ahead than the window is a broken invariant', () => {
  const windows = createDedupWindows()
  windows.admit(origin(10, 10))
  assert.throws(() => windows.admit(origin(10 + WINDOW_SIZE, 10)), InvariantViolation)
})

test('windows agree with a set of all sequences, across encoding at any point', () => {
  const step = fc.record({
    ahead: fc.integer({ min: 0, max: 300 }),
    complete: fc.integer({ min: 0, max: 120 }),
    save: fc.boolean(),
  })
  fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
      let windows = createDedupWindows()
      const seen = new Set<number>()
      let completedBelow = 0
      for (const { ahead, complete, save } of steps) {
        completedBelow += complete
        const sequence = completedBelow + ahead
        const fresh = !seen.has(sequence)
        assert.equal(windows.admit(origin(sequence, completedBelow)), fresh)
        seen.add(sequence)
        if (!save) continue
        const reloaded = createDedupWindows()
        for (const { server, bytes } of windows.takeChanged()) reloaded.load(server, bytes)
        windows = reloaded
      }
      for (let sequence = completedBelow; sequence < completedBelow + 400; sequence++) {
        assert.equal(windows.applied(SERVER, 1n, sequence), seen.has(sequence))
      }
    }),
    { seed: SEED },
  )
})

test('packed windows lose nothing, and those of servers that are gone take little memory', () => {
  const windows = createDedupWindows()
  for (const sequence of [5, 7]) windows.admit(origin(sequence, 4))
  windows.pack()
  const reloaded = createDedupWindows()
  for (const { server, bytes } of windows.takeChanged()) reloaded.load(server, bytes)
  for (const one of [windows, reloaded])
    assert.deepEqual(
      [3, 5, 6, 7].map((sequence) => one.admit(origin(sequence, 4))),
      [false, false, true, false],
    )
  const [{ bytes } = assert.fail('a window has changed')] = windows.takeChanged()
  const beforeBytes = process.memoryUsage().arrayBuffers
  for (let server = 100n; server < 10_100n; server++) reloaded.load(server, bytes)
  assert.ok(process.memoryUsage().arrayBuffers - beforeBytes < 10_000 * 1_000)
})

test('every query agrees with what admitting a proposal then does', () => {
  // After sequence 5 of incarnation 2, with everything below 3 complete.
  const cases = [
    { proposal: origin(5, 3, 2n), isNew: false, isApplied: true },
    { proposal: origin(2, 0, 2n), isNew: false, isApplied: true },
    { proposal: origin(3, 3, 2n), isNew: true, isApplied: false },
    { proposal: origin(6, 3, 2n), isNew: true, isApplied: false },
    { proposal: origin(5 + WINDOW_SIZE, 6, 2n), isNew: true, isApplied: false },
    { proposal: origin(6, 3, 1n), isNew: false, isApplied: false },
    { proposal: origin(5, 3, 3n), isNew: true, isApplied: false },
    { proposal: { ...origin(5, 3, 2n), server: 8n }, isNew: true, isApplied: false },
  ]
  for (const [i, { proposal, isNew, isApplied }] of cases.entries()) {
    const windows = createDedupWindows()
    windows.admit(origin(5, 3, 2n))
    const { server, incarnation, sequence } = proposal
    assert.equal(windows.applied(server, incarnation, sequence), isApplied, `case ${i}`)
    const answers = [windows.isNew(proposal), windows.isOpen(proposal), windows.admit(proposal)]
    assert.deepEqual(answers, [isNew, isNew, isNew], `case ${i}`)
  }
})

test('the ring is reused without mistaking a sequence for the one a window before it', () => {
  const windows = createDedupWindows()
  const first = [0, 1, 7, 8, 9, WINDOW_SIZE - 1]
  for (const sequence of first) windows.admit(origin(sequence))
  assert.equal(windows.applied(SERVER, 1n, WINDOW_SIZE), false)
  windows.pack()
  // This moves the window's start to 9, and its end past the bits of the sequences before that.
  assert.equal(windows.admit(origin(WINDOW_SIZE + 8, 9)), true)
  // A proposal that was delayed does not move the start back.
  assert.equal(windows.admit(origin(2, 0)), false)
  for (let pass = 0; pass < 2; pass++) {
    const applied = Array.from({ length: WINDOW_SIZE + 1 }, (_, i) => 9 + i).filter((sequence) =>
      windows.applied(SERVER, 1n, sequence),
    )
    assert.deepEqual(applied, [9, WINDOW_SIZE - 1, WINDOW_SIZE + 8])
    windows.pack()
  }
})

/** The stored form: incarnation, first and end sequence, all little-endian, and then the bitmap. */
function recordOf(completedBelow: number, end: number, bitmap: readonly number[]): Uint8Array {
  const bytes = Uint8Array.from([...new Uint8Array(24), ...bitmap])
  const view = new DataView(bytes.buffer)
  view.setBigUint64(0, 1n, true)
  view.setFloat64(8, completedBelow, true)
  view.setFloat64(16, end, true)
  return bytes
}

test('each change is handed out once, as a record of the open sequences alone', () => {
  const windows = createDedupWindows()
  for (const sequence of [13, 4, 6]) windows.admit(origin(sequence, 4))
  assert.deepEqual(windows.takeChanged(), [{ server: SERVER, bytes: recordOf(4, 14, [0b101, 0b10]) }])
  assert.deepEqual(windows.takeChanged(), [])
  windows.pack()
  assert.equal(windows.admit(origin(6, 20)), false)
  assert.deepEqual(windows.takeChanged(), [{ server: SERVER, bytes: recordOf(20, 20, []) }])
})

test('a loaded record replaces the window, and a malformed one is a broken invariant', () => {
  const windows = createDedupWindows()
  windows.admit(origin(30))
  windows.load(SERVER, recordOf(20, 20, []))
  assert.deepEqual([windows.isNew(origin(19)), windows.isNew(origin(30))], [false, true])
  const malformed = [
    new Uint8Array(23),
    recordOf(5, 4, []),
    recordOf(0, 9, [0]),
    recordOf(0, 8, [0, 0]),
    recordOf(0, WINDOW_SIZE + 8, [...new Uint8Array(WINDOW_SIZE / 8 + 1)]),
  ]
  for (const bytes of malformed) {
    windows.load(SERVER, bytes)
    assert.throws(() => windows.isNew(origin(1)), { invariant: 'proposal-window-record' })
  }
})
