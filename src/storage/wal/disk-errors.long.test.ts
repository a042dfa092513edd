/** The WAL's behaviour when any single disk operation fails during open, read or write. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, type Result } from '../../platform/base/index.ts'
import type { LogEntry } from './index.ts'
import { base, entries, G1, hardState, recoveredOf, Rig } from './log.testkit.ts'

const ENTRY_BYTES = 3_000
const LAST = 12

/**
 * Makes the nth disk operation fail. Returns a function that heals the fault and names that operation. A full disk
 * fails only operations that need space.
 */
function failing(
  { machine: { disk } }: Rig,
  which: number,
  code: 'disk-failed' | 'disk-full',
): () => string | undefined {
  let count = 0
  let failed: string | undefined
  disk.fault = (operation, path) => {
    if (code === 'disk-full' && operation !== 'open' && operation !== 'write') return undefined
    if (++count !== which) return undefined
    // No group needs the first segment, so the running log removes it.
    failed = operation === 'remove' && path.endsWith('01.log') ? 'trim' : operation
    return code
  }
  return () => {
    disk.fault = undefined
    return failed
  }
}

/**
 * A log of several segments, whose server loses power while it writes more. Depending on the seed, it was beginning
 * a segment.
 */
function crashed(seed: number): Rig {
  const rig = new Rig(`crashed ${seed}`, { segmentBytes: 16 * 1024 })
  rig.open()
  rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 0, 0) }])
  for (let index = 1; index <= LAST; index++)
    rig.append([{ group: G1, entries: entries(index, index, 1, ENTRY_BYTES) }])
  for (let index = LAST + 1; index <= LAST + 6; index++) {
    rig.log.append([{ group: G1, entries: entries(index, index, 1, ENTRY_BYTES) }], () => {})
    rig.rest(0.2 + seed * 0.1)
  }
  rig.crash()
  return rig
}

test('a log opens with everything or not at all, whichever operation of the disk fails', () => {
  const seen = new Set<string>()
  for (let seed = 0; seed < 12; seed++)
    for (let which = 1; ; which++) {
      const rig = crashed(seed)
      const end = failing(rig, which, 'disk-failed')
      const opened = rig.tryOpen()
      const failed = end()
      if (failed === undefined) break
      seen.add(failed)
      const when = `seed ${seed}, ${failed}`
      // Recovered data must be durable, so only cleanup operations may fail.
      assert.ok(!opened.ok || failed === 'close' || failed === 'trim', when)
      if (opened.ok) assert.ok(recoveredOf(opened.value, G1).lastIndex >= LAST, when)
      else assert.equal(opened.error.code, 'disk-failed', when)
      rig.crash()
      assert.ok(recoveredOf(rig.open(), G1).lastIndex >= LAST, when)
    }
  for (const operation of ['make-directory', 'list', 'open', 'size', 'read', 'write', 'remove', 'sync-directory'])
    assert.ok(seen.has(operation), `${operation} is not among ${[...seen].join()}`)
})

test('a failed disk read is reported, and the next read succeeds', () => {
  const seen = new Set<string>()
  for (let which = 1; ; which++) {
    const rig = crashed(1)
    rig.open()
    const read = (): Result<readonly LogEntry[]> =>
      rig.settle((done) => rig.log.read(G1, logIndex(1), logIndex(LAST), 1e9, done))
    const end = failing(rig, which, 'disk-failed')
    const first = read()
    const failed = end()
    if (failed === undefined) break
    seen.add(failed)
    assert.equal(!first.ok && first.error.code, 'disk-failed', failed)
    const second = read()
    assert.deepEqual(
      second.ok && second.value.map(({ index }) => Number(index)),
      Array.from({ length: LAST }, (_, i) => i + 1),
    )
    rig.close()
  }
  assert.deepEqual([...seen].sort(), ['open', 'read'])
})

test('acknowledged entries survive any disk failure during segment rotation and deletion', () => {
  const seen = new Set<string>()
  for (const code of ['disk-failed', 'disk-full'] as const)
    for (let which = 1; ; which++) {
      const rig = new Rig(`writing ${which}`, { segmentBytes: 16 * 1024, fullRetryMs: 5 })
      rig.open()
      rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 0, 0) }])
      const end = failing(rig, which, code)
      let acknowledged = 0
      for (let index = 1; index <= LAST; index++) {
        if (!rig.machine.running) break
        rig.log.append([{ group: G1, entries: entries(index, index, 1, ENTRY_BYTES) }], () => (acknowledged = index))
        rig.rest(20)
      }
      const failed = end()
      if (failed === undefined) break
      seen.add(`${failed} ${code}`)
      // A full disk only delays the WAL. After any other error the server stops or continues, but never hangs.
      if (code === 'disk-full' || rig.machine.running) assert.equal(acknowledged, LAST, `${failed} ${which}`)
      rig.crash()
      assert.ok(recoveredOf(rig.open(), G1).lastIndex >= acknowledged, `${failed} ${code} ${which}`)
    }
  for (const one of ['open disk-failed', 'open disk-full', 'write disk-full', 'sync-directory disk-failed'])
    assert.ok(seen.has(one), `${one} is not among ${[...seen].join()}`)
})

test('the server stops rather than reuse the numbers of a failed batch or segment that may still be on disk', () => {
  // The disk is full, and then an operation of the rollback fails.
  for (const failed of ['close', 'remove', 'sync-directory', 'truncate']) {
    const rig = new Rig(failed, { segmentBytes: 16 * 1024, fullRetryMs: 5 })
    rig.open()
    rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 0, 0) }])
    let acknowledged = 0
    let isFull = false
    let hasFailed = false
    rig.machine.disk.fault = (operation, path) => {
      // A batch within a segment is truncated; a new segment is deleted.
      const isHere = path.endsWith(failed === 'truncate' ? '1.log' : '2.log')
      if (!isFull && operation === 'write' && isHere) {
        isFull = true
        return 'disk-full'
      }
      if (!isFull || hasFailed || operation !== failed) return undefined
      hasFailed = true
      return 'disk-failed'
    }
    for (let index = 1; index <= LAST && rig.machine.running; index++) {
      rig.log.append([{ group: G1, entries: entries(index, index, 1, ENTRY_BYTES) }], () => (acknowledged = index))
      rig.rest(20)
    }
    rig.machine.disk.fault = undefined
    assert.deepEqual([isFull, hasFailed, rig.machine.running], [true, true, false], failed)
    rig.crash()
    const { lastIndex } = recoveredOf(rig.open(), G1)
    assert.ok(lastIndex >= acknowledged, `${failed}: ${lastIndex} of ${acknowledged}`)
  }
})
