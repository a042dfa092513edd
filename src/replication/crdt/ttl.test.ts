/** Exact expiry times, also across restarts, backpressure and replication. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CrdtMessage } from '../../protocol/wire/index.ts'
import { sumOf } from './crdt-values.ts'
import { assertIdle } from './machine.testkit.ts'
import type { ScriptedReplica } from './scripted-peers.testkit.ts'
import {
  cellWith,
  changeOf,
  has,
  heldAt,
  names,
  putOf,
  register,
  scriptedReplica,
  upTo,
} from './scripted-peers.testkit.ts'

function assertEndsIn({ machine, run }: ScriptedReplica, name: string, ms: number, slackMs = 5): void {
  run(ms - slackMs)
  assert.ok(has(machine, name), `${name} ends early`)
  run(2 * slackMs)
  assert.ok(!has(machine, name), `${name} ends late`)
}

test('each value expires at its own time, regardless of other writes', () => {
  const scene = scriptedReplica(0, 1_000)
  for (const [name, ttlMs] of Object.entries({ last: 25_000, first: 100, kept: 200, longer: 300 }))
    scene.write(putOf(name, 1, ttlMs))
  scene.write(putOf('kept'), putOf('longer', 1, 500))
  assertEndsIn(scene, 'first', 97)
  assertEndsIn(scene, 'longer', 397)
  assertEndsIn(scene, 'last', 24_492)
  scene.run(1_000)
  assert.ok(has(scene.machine, 'kept'))
  assertIdle(scene.machine)
  assert.ok(scene.machine.strain.batches < 30, 'a copy that waits for an end does little')
})

test('a restart extends a TTL by at most ten seconds and never shortens it', () => {
  for (const beforeMs of [1_000, 35_000]) {
    const scene = scriptedReplica(0, 1_000)
    scene.run(100_000)
    scene.write(putOf('a', 1, 60_000))
    scene.run(beforeMs)
    scene.machines.restart(0)
    assertEndsIn(scene, 'a', 60_000 - beforeMs + 5_000, 5_010)
  }
})

test('a replicated value expires a second after its origin, and peers receive the remaining TTL', () => {
  const change = changeOf(1, 'a')
  const value = { dot: change.dot, timeMs: 1, bytes: new Uint8Array(0), shares: [], endsMs: 5_000 }
  const cells = [{ key: change.cell, held: [value] }, cellWith('b', 2)]
  const effect = { type: 'put', timeMs: 1, bytes: new Uint8Array(0), endsMs: 5_000 } as const
  const messages: readonly CrdtMessage[] = [
    { type: 'changes', changes: [{ ...change, effect }, changeOf(2, 'b')] },
    { type: 'cells', stream: 1, sequence: 0, vector: upTo(2), cells, isLast: true },
  ]
  for (const message of messages) {
    const scene = scriptedReplica(2, 1_000)
    scene.say(2, { type: 'ask', vector: upTo(2) })
    scene.run(100_000)
    scene.say(1, message)
    scene.run(4_000)
    scene.say(2, { type: 'ask', vector: upTo(0) })
    scene.run(1)
    const told = [
      ...scene.got(2, 'changes').flatMap(({ changes }) => changes.map((one) => one.effect)),
      ...scene.got(2, 'cells').flatMap((one) => one.cells.flatMap((cell) => cell.held)),
    ]
    assert.deepEqual(
      told.map((one) => ('endsMs' in one ? Math.round((one.endsMs ?? 0) / 10) : 'never')),
      [200, 'never'],
    )
    assertEndsIn(scene, 'a', 2_000)
    assert.ok(has(scene.machine, 'b'))
  }
})

test('an overdue value is still replicated with a TTL', () => {
  const { write, run, copy, say, got } = scriptedReplica(1, 1_000)
  write(putOf('a', 1, 10))
  copy.onLogFull(true)
  run(500)
  got(1, 'changes')
  say(1, { type: 'ask', vector: upTo(0) })
  run(2)
  const effect = got(1, 'changes')[0]?.changes[0]?.effect
  assert.equal(effect?.type === 'put' && effect.endsMs, 1)
})

test('mass expiry is split into log entries of bounded size', () => {
  const scene = scriptedReplica(0, 1_000)
  scene.write(...names(1_200).map((name) => putOf(name, 1, 100)))
  assertEndsIn(scene, 'n01199', 100)
  assert.equal(scene.machine.disk.entries.length, 1 + 3)
})

test('values expire within a second after disk or engine backpressure clears', () => {
  for (const isCompared of [false, true])
    for (const lack of ['disk', 'engine']) {
      const { write, run, say, copy, machine } = scriptedReplica(1, 1_000)
      const press = (isShort: boolean): void => {
        if (lack === 'disk') copy.onLogFull(isShort)
        else machine.strain.isUnderPressure = isShort
      }
      write(putOf('a', 1, 100))
      if (isCompared) say(1, { type: 'cells', stream: 1, sequence: 0, vector: upTo(1), cells: [], isLast: true })
      press(true)
      const { batches } = machine.strain
      run(5_000)
      assert.ok(has(machine, 'a') && machine.strain.batches - batches <= (lack === 'disk' ? 6 : 0))
      press(false)
      run(1_010)
      assert.ok(!has(machine, 'a'), lack)
    }
})

test('an increment outlives its TTL by at most an eighth, and those expiring together share a value', () => {
  const { write, run, machine } = scriptedReplica(0, 1_000)
  const cell = register('hits')
  write({ type: 'add', cell, amount: 1_000n, ttlMs: 60_000 })
  write({ type: 'add', cell, amount: 10_000n })
  for (let i = 1; i <= 300; i++) {
    write({ type: 'add', cell, amount: 1n, ttlMs: 800 })
    const held = heldAt(machine, cell)
    const hits = Number(sumOf(held)) - 11_000
    assert.ok(hits >= Math.min(i, 80) && hits <= 91 && held.length <= 12, `${hits} in ${held.length} values`)
    run(9)
  }
  run(70_000)
  assert.equal(sumOf(heldAt(machine, cell)), 10_000n)
})
