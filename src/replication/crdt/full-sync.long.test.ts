/** Full-state anti-entropy with a failing source, expiring values, and early or absent log compaction. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachines, type Machine, type Machines } from './machine.testkit.ts'
import { drawsOf } from './random.testkit.ts'
import { begin, has, put, writesOf } from './scripted-peers.testkit.ts'

/** Writes enough for a transfer to span many messages. */
function fill(machines: Machines, place: number): void {
  for (let i = 0; i < 20; i++) {
    put(machines.all[place], `large ${i}`, 100_000)
    machines.run(100)
  }
  machines.run(2_000)
}

test('a new replica switches to another source if the first dies', () => {
  for (const dead of [1, 2])
    for (const afterMs of [2, 8]) {
      const machines = begin(3, 0)
      fill(machines, 1)
      machines.renew(0)
      machines.run(afterMs)
      machines.cut(0, dead)
      machines.cut(1, 2)
      machines.run(30_000)
      const [first, other] = [machines.all[0], machines.all[3 - dead]] as [Machine, Machine]
      assert.equal(writesOf(first), 20, `${dead} dies after ${afterMs} ms`)
      assert.equal(other.copy?.canBeDeleted([first.id]), true)
    }
})

test('a new replica takes the full state from only one peer', () => {
  const machines = begin(5, 0)
  fill(machines, 1)
  const before = machines.all.map(({ fullSyncs: compared }) => compared)
  machines.renew(0)
  machines.run(10_000)
  assert.deepEqual(
    machines.all.map(({ fullSyncs: compared }, place) => compared - (before[place] ?? 0)),
    [1, 0, 0, 0, 0],
  )
})

test('a replica does not wait for a transfer that its sender has cancelled', () => {
  const machines = begin(3, 20)
  for (const [a, b] of [
    [0, 1],
    [0, 2],
  ] as const)
    machines.slow(a, b, 15)
  fill(machines, 1)
  machines.cut(0, 2)
  machines.cut(1, 2)
  for (let i = 0; i < 5; i++) {
    put(machines.all[1], `small ${i}`)
    machines.run(2_000)
  }
  machines.renew(0)
  machines.run(5_000)
  machines.heal(0, 2)
  machines.heal(1, 2)
  machines.run(30_000)
  machines.cut(0, 1)
  machines.cut(1, 2)
  for (let i = 0; i < 100; i++) {
    put(machines.all[0], 'new')
    machines.run(50)
  }
  machines.run(5_000)
  assert.equal(writesOf(machines.all[2] as Machine), 125)
  assert.ok((machines.all[2]?.disk.entries.length ?? 0) < 50, 'its log is cut')
})

test('distant replicas that both write soon stop full-state transfers', () => {
  const machines = begin(2, 100)
  machines.entriesAtOnce = 100
  machines.slow(0, 1, 100)
  machines.cut(0, 1)
  const write = (times: number, everyMs: number): void => {
    for (let i = 0; i < times; i++) {
      for (const machine of machines.all) put(machine, `by ${machine.id} ${i % 9}`)
      machines.run(everyMs)
    }
  }
  write(500, 10)
  machines.heal(0, 1)
  write(500, 10)
  const compared = (): number => machines.all.reduce((sum, machine) => sum + machine.fullSyncs, 0)
  const before = compared()
  write(2_000, 10)
  assert.ok(before > 0)
  assert.equal(compared(), before)
})

test('a partition between distant replicas causes few full-state transfers', () => {
  for (const ms of [50, 300]) {
    const machines = createMachines(3, 100, drawsOf(1), () => undefined)
    machines.entriesAtOnce = 1_000
    for (const [a, b] of [
      [0, 1],
      [0, 2],
      [1, 2],
    ] as const)
      machines.slow(a, b, ms)
    const write = (forMs: number): void => {
      for (let i = 0; i < forMs / 50; i++) {
        for (const machine of machines.all) put(machine, `by ${machine.id} ${i % 50}`)
        machines.run(50)
      }
    }
    write(3_000)
    for (const other of [1, 2]) machines.cut(0, other)
    write(8_000)
    for (const other of [1, 2]) machines.heal(0, other)
    write(8_000)
    const compared = machines.all.reduce((sum, machine) => sum + machine.fullSyncs, 0)
    assert.ok(compared > 0 && compared <= 4, `${compared} comparisons if a message takes ${ms} ms`)
    machines.run(20_000)
    assert.deepEqual(new Set(machines.all.map(writesOf)).size, 1)
  }
})

test('values still expire if one with a TTL was written during a merge', () => {
  const machines = begin(2, 0)
  const [back, other] = machines.all
  machines.cut(0, 1)
  for (let i = 0; i < 10; i++) {
    put(other, `session ${i}`, 200_000, 60_000)
    machines.run(100)
  }
  put(back, 'own')
  machines.run(1_000)
  machines.heal(0, 1)
  for (let i = 0; i < 1_000 && !has(back, 'session 0'); i++) {
    put(back, 'mine', 5, 1_000)
    machines.run(0.5)
  }
  assert.ok(has(back, 'session 0'))
  machines.cut(0, 1)
  machines.run(120_000)
  assert.deepEqual(
    Array.from({ length: 10 }, (_, i) => has(back, `session ${i}`)).filter((isThere) => isThere),
    [],
  )
})

test('the log is compacted despite frequent restarts', () => {
  const machines = begin(1, 100)
  const [machine] = machines.all
  for (let start = 0; start < 10; start++) {
    for (let i = 0; i < 90; i++) {
      put(machine, 'theme')
      machines.run(5)
    }
    machines.run(500)
    machines.restart(0)
    machines.run(10)
  }
  assert.ok((machine?.disk.entries.length ?? 0) <= 200, `${machine?.disk.entries.length} entries`)
  assert.ok(has(machine, 'theme'))
})
