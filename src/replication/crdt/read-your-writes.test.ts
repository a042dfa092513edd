/** Read-your-writes: a replica waits for a client's writes from elsewhere, but only briefly, to stay available. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import type { Dot } from '../../protocol/wire/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import { createMachines, type Machines } from './machine.testkit.ts'
import { drawsOf } from './random.testkit.ts'

const CELL = encodeEntryKey({ type: 'counter', name: utf8('views'), map: utf8('') })

function start(): Machines {
  const machines = createMachines(3, 1_000, drawsOf(1), () => undefined)
  machines.run(1_000)
  return machines
}

/** Writes on this machine and returns the dot. */
function write(machines: Machines, at: number): Dot {
  let name: Dot | undefined
  machines.all[at]?.copy?.write([{ type: 'add', cell: CELL, amount: 1n }], (result) => {
    if (result.ok) name = result.value
  })
  // The disk takes under a millisecond, and peers are one millisecond away.
  machines.run(1)
  assert.ok(name)
  return name
}

type Waited = { lacking: readonly Dot[]; forMs: number }

/** Waits for `writes` on this machine, with a call deadline of `callMs`. */
function wait(machines: Machines, at: number, writes: readonly Dot[], callMs = 10_000): Waited {
  const sinceMs = machines.nowMs
  let waited: Waited | undefined
  machines.all[at]?.copy?.waitFor(writes, sinceMs + callMs, (lacking) => {
    waited = { lacking, forMs: Math.round(machines.nowMs - sinceMs) }
  })
  if (waited === undefined) machines.run(2_000)
  assert.ok(waited, 'the call was never continued')
  return waited
}

test('a replica waits for writes made on other replicas', () => {
  const machines = start()
  const writes = [write(machines, 0), write(machines, 1)]
  const { lacking, forMs } = wait(machines, 2, writes)
  assert.deepEqual(lacking, [])
  assert.ok(forMs > 0 && forMs < 50, `${forMs} ms`)
  assert.deepEqual(wait(machines, 2, writes), { lacking: [], forMs: 0 })
})

test('a partitioned replica stops waiting after 500 ms, and before the call deadline', () => {
  const machines = start()
  const before = write(machines, 0)
  machines.run(1_000)
  machines.cut(0, 2)
  machines.cut(1, 2)
  const after = write(machines, 1)
  assert.deepEqual(wait(machines, 2, [before, after]), { lacking: [after], forMs: 500 })
  assert.deepEqual(wait(machines, 2, [before, after], 100), { lacking: [after], forMs: 50 })
  assert.deepEqual(wait(machines, 2, [after], 0), { lacking: [after], forMs: 0 })
})

test('a replica immediately relays writes that only it received from a lost peer', () => {
  const machines = start()
  machines.cut(0, 2)
  const name = write(machines, 0)
  machines.run(10)
  machines.cut(0, 1)
  const { lacking, forMs } = wait(machines, 2, [name])
  assert.deepEqual(lacking, [])
  assert.ok(forMs < 50, `${forMs} ms`)
})

test('the number of waiting calls is bounded, and closing releases them all', () => {
  const machines = start()
  machines.cut(0, 1)
  machines.cut(0, 2)
  const name = write(machines, 1)
  const { copy } = machines.all[0] as Machines['all'][number]
  let ended = 0
  for (let i = 0; i < 5_000; i++) copy?.waitFor([name], Number.POSITIVE_INFINITY, () => ended++)
  assert.equal(ended, 5_000 - 4_096)
  copy?.close()
  assert.equal(ended, 5_000)
})
