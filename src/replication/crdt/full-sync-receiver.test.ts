/** Receiving a full-state transfer from a slow, faulty or lost peer, or with a busy engine. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../platform/base/index.ts'
import { MAX_ENTRY_KEY_BYTES } from './entry-keys.ts'
import { assertIdle, OPTIONS } from './machine.testkit.ts'
import type { CellsMessage } from './full-sync-merge.ts'
import type { ScriptedReplica } from './scripted-peers.testkit.ts'
import {
  cellWith,
  changeOf,
  has,
  heldAt,
  names,
  put,
  putOf,
  register,
  scriptedReplica,
  upTo,
  writesOf,
} from './scripted-peers.testkit.ts'

function cells(sequence: number, some: readonly string[], isLast: boolean, stream = 1): CellsMessage {
  return { type: 'cells', stream, sequence, vector: upTo(9), cells: some.map((name) => cellWith(name)), isLast }
}

const present = ({ machine }: ScriptedReplica): string =>
  ['a', 'b', 'c', 'x'].filter((name) => has(machine, name)).join('')

/** Asserts that the transfer was just aborted: nothing remains of it, and the replica retries after a delay. */
function assertGivenUp(scene: ScriptedReplica): void {
  const { machine, got, run } = scene
  assert.deepEqual([present(scene), writesOf(machine), machine.strain.open.size], ['', 0, 0])
  got(2, 'ask')
  run(900)
  assert.equal(got(2, 'ask').length, 0)
  run(200)
  assert.equal(got(2, 'ask').length, 1)
}

test('a full-state transfer is installed atomically, and each message is acknowledged', () => {
  const scene = scriptedReplica(2, 0)
  const { say, got, run, machine } = scene
  for (const [sequence, name] of ['a', 'b'].entries()) say(1, cells(sequence, [name], false))
  run(100)
  assert.deepEqual(
    got(1, 'more').map(({ taken }) => taken),
    [0, 1, 2],
  )
  scene.copy.requestFromAll()
  assert.deepEqual([present(scene), got(1, 'ask').length, got(2, 'ask').length], ['', 0, 1])
  say(1, cells(2, ['c'], true))
  run(10)
  assert.equal(present(scene), 'abc')
  for (const place of [1, 2]) assert.deepEqual(got(place, 'ask'), [{ type: 'ask', vector: upTo(9) }])
  run(20_000)
  assertIdle(machine)
  assert.deepEqual([got(1, 'ask'), machine.complaints], [[], []])
})

test('messages outside the current transfer are ignored', () => {
  const strays: readonly (readonly [number, CellsMessage])[] = [
    [2, cells(0, ['x'], true)],
    [2, cells(1, ['x'], true)],
    [1, cells(1, ['x'], true, 2)],
    [1, cells(2, ['x'], true)],
  ]
  for (const [place, stray] of strays) {
    const scene = scriptedReplica(2, 0)
    scene.say(1, cells(0, ['a'], false))
    scene.say(place, stray)
    scene.machines.cut(0, 2)
    scene.say(1, cells(1, ['b'], true))
    scene.say(1, cells(0, ['x'], true, 3))
    scene.run(100)
    assert.deepEqual([present(scene), scene.machine.strain.open.size], ['ab', 0])
  }
})

test('a restarted transfer replaces the previous one', () => {
  const scene = scriptedReplica(2, 0)
  scene.say(1, cells(0, ['x'], false))
  scene.say(1, cells(0, ['a'], true, 2))
  scene.run(100)
  assert.deepEqual([present(scene), scene.machine.strain.open.size], ['a', 0])
})

test('a failed merge changes nothing and is retried after a delay', () => {
  const spoil: Record<string, (scene: ScriptedReplica) => void> = {
    'cells out of order': ({ say }) => say(1, cells(0, ['b', 'a'], true)),
    'a cell twice': ({ say }) => say(1, cells(0, ['a', 'a'], true)),
    'no room for a restore'({ say, machine }) {
      machine.strain.refusesRestores = true
      say(1, cells(0, ['a'], true))
    },
    'no room for a snapshot'({ say, machine }) {
      while (machine.engine?.openSnapshot().ok === true);
      say(1, cells(0, ['a'], true))
    },
    'a commit that fails'({ say, machine }) {
      machine.strain.failsCommits = true
      say(1, cells(0, ['a'], true))
    },
    'a lost connection'({ say, machines }) {
      say(1, cells(0, ['a'], false))
      machines.cut(0, 1)
    },
  }
  for (const act of Object.values(spoil)) {
    const scene = scriptedReplica(2, 0)
    act(scene)
    scene.run(5)
    assertGivenUp(scene)
    scene.write(putOf('c'))
  }
})

test('the idle timeout doubles up to two hours, and resets after a success', () => {
  const scene = scriptedReplica(2, 0)
  const { say, run, machine } = scene
  const assertPatience = (ms: number): void => {
    say(1, cells(0, ['a'], false))
    run(ms - 100)
    say(1, cells(1, ['b'], false))
    run(ms - 1)
    assert.ok(machine.strain.open.size > 0, `it waits for ${ms} ms after each message`)
    run(2)
    assert.equal(machine.strain.open.size, 0)
  }
  for (let times = 0; times < 12; times++) {
    assertPatience(Math.min(7_200_000, 10_000 * 2 ** times))
    assertGivenUp(scene)
  }
  say(1, cells(0, ['a'], true))
  run(8_000_000)
  assertPatience(10_000)
})

test('a merge waits out engine backpressure while the replica accepts writes', () => {
  const scene = scriptedReplica(2, 0)
  const { say, run, got, machine } = scene
  const drains: (() => void)[] = []
  machine.strain.drains = drains
  say(1, cells(0, ['a', 'b'], false))
  say(1, cells(1, ['c'], true))
  for (let i = 0; i < 30; i++) {
    scene.write(putOf('x'))
    run(1_000)
  }
  assert.deepEqual([present(scene), drains.length, got(1, 'more').length], ['x', 1, 1])
  while (drains.length > 0) drains.pop()?.()
  run(100)
  assert.deepEqual([present(scene), writesOf(machine)], ['abcx', 39])
})

test('an aborted merge stays aborted when the engine drains', () => {
  const scene = scriptedReplica(2, 0)
  const drains: (() => void)[] = []
  scene.machine.strain.drains = drains
  scene.say(1, cells(0, ['a', 'b'], true))
  scene.machines.cut(0, 1)
  while (drains.length > 0) drains.pop()?.()
  assertGivenUp(scene)
})

test('calls wait while the merged state is installed, even if the sender disconnects', () => {
  for (const isWriting of [false, true]) {
    const scene = scriptedReplica(2, 0)
    const { say, run, copy, machine, machines } = scene
    if (isWriting) put(machine, 'b')
    run(0)
    say(1, cells(0, ['a'], true))
    machines.cut(0, 1)
    put(machine, 'c')
    const found: unknown[] = []
    // A map read issues each entry's read from the previous one's callback.
    copy.read(register('x'), () => copy.read(register('a'), (held) => found.push(held.ok && held.value.length)))
    copy.waitFor([{ run: 7n, number: 9 }], Number.POSITIVE_INFINITY, (lacking) => found.push(lacking))
    assert.deepEqual(found, [])
    run(20)
    assert.deepEqual([found, present(scene)], [[1, []], isWriting ? 'abc' : 'ac'])
    run(5_000)
    machines.restart(0)
    run(20)
    assert.equal(present(scene), isWriting ? 'abc' : 'ac')
  }
})

test('a bounded-staleness read completes as soon as a merge supplies the missing writes', () => {
  const { say, run, got, copy } = scriptedReplica(1, 0)
  const late: unknown[] = []
  copy.within(0, (some) => late.push(some))
  say(1, { type: 'have', number: got(1, 'what')[0]?.number ?? 0, vector: upTo(9) })
  say(1, cells(0, ['a'], true))
  run(20)
  assert.deepEqual(late, [[]])
})

test('a large merge yields to other spaces, and its values expire on time', () => {
  const { say, run, write, machine, machines } = scriptedReplica(1, 0)
  const own = names(2_500)
  write(...own.map((name) => putOf(name, 1, 5_000)))
  const { strain } = machine
  machines.onTurn = () => {
    assert.ok(strain.steps <= 1_005, `${strain.steps} cells in one turn`)
    strain.steps = 0
  }
  say(1, cells(0, ['a'], true))
  machines.onTurn()
  run(4_990)
  assert.ok(has(machine, 'a') && own.every((name) => has(machine, name)))
  run(100)
  assert.ok(!own.some((name) => has(machine, name)))
  const rest = machine.engine?.scan(OPTIONS.interval.start, OPTIONS.interval.end)
  let records = 0
  while (rest?.next() === true) records++
  assert.equal(records, 4, 'only the vector, the floor, the time and the cell that stays are stored')
})

test('a message with an oversized key is dropped entirely', () => {
  for (const length of [MAX_ENTRY_KEY_BYTES, MAX_ENTRY_KEY_BYTES + 1, 5_000]) {
    const key = new Uint8Array(length).fill(200)
    const compared = { ...cells(0, [], true), cells: [cellWith('a'), { ...cellWith('b'), key }] }
    const changes = [changeOf(1, 'a'), { ...changeOf(2, 'b'), cell: key }]
    for (const message of [compared, { type: 'changes', changes } as const]) {
      const { say, run, machine } = scriptedReplica(1, 0)
      say(1, message)
      run(20)
      const isTaken = length === MAX_ENTRY_KEY_BYTES
      assert.deepEqual([has(machine, 'a'), machine.complaints], [isTaken, isTaken ? [] : ['copy-not-understood']])
    }
  }
})

test('merged writes are relayed as full state after a long delay, also after a restart', () => {
  for (const isRestarted of [false, true]) {
    const { say, run, got, write, machine, machines, idOf } = scriptedReplica(2, 1_000)
    write(putOf('x'))
    const vector = machine.copy?.vector ?? upTo(0)
    say(2, { type: 'ask', vector })
    say(1, cells(0, ['a'], true))
    run(2_900)
    assert.deepEqual(got(2, 'cells'), [])
    if (isRestarted) machines.restart(0)
    run(200)
    if (isRestarted) machine.copy?.onMessage(idOf(2), { type: 'ask', vector })
    assert.equal(got(2, 'cells')[0]?.cells.length, 2)
    let listed = 0
    machine.copy?.list({ start: EMPTY, end: register('z'), prefixBytes: 0, maxBytes: 1_000 }, (page) => {
      if (page.ok && !page.value.hasMore) listed = page.value.names.length
    })
    assert.deepEqual([listed, machine.strain.open.size], [2, 0])
  }
})

test('a merge keeps entries that only one side has, for any key interleaving', () => {
  const all = ['a', 'b', 'c', 'x']
  const subsets = Array.from({ length: 16 }, (_, bits) => all.filter((_name, i) => (bits >> i) % 2 === 1))
  for (const own of subsets)
    for (const theirs of subsets) {
      const scene = scriptedReplica(1, 0)
      scene.write(...own.map((name) => putOf(name)))
      scene.say(1, cells(0, theirs.slice(0, 2), false))
      scene.say(1, cells(1, theirs.slice(2), true))
      scene.run(10)
      assert.deepEqual(
        all.map((name) => heldAt(scene.machine, register(name)).length),
        all.map((name) => Number(own.includes(name)) + Number(theirs.includes(name))),
      )
    }
})

test('a read waiting for the merged state is rejected if the replica closes', () => {
  const { say, copy } = scriptedReplica(1, 0)
  const codes: unknown[] = []
  say(1, cells(0, ['a'], true))
  copy.read(register('a'), (held) => codes.push(held.ok || held.error.code))
  copy.close()
  assert.deepEqual(codes, ['stopping'])
})
