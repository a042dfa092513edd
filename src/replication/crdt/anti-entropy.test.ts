/** Delta anti-entropy between slightly lagging replicas, with few duplicates. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertIdle } from './machine.testkit.ts'
import type { ScriptedReplica } from './scripted-peers.testkit.ts'
import { begin, changeOf, has, names, put, putOf, scriptedReplica, upTo, writesOf } from './scripted-peers.testkit.ts'

const NOTHING = { type: 'ask', vector: new Map<bigint, number>() } as const
const changes = (...numbers: readonly number[]) =>
  ({ type: 'changes', changes: numbers.map((number) => changeOf(number, `n${number}`)) }) as const
const numbersAt = ({ got }: ScriptedReplica, place: number): readonly (readonly number[])[] =>
  got(place, 'changes').map((message) => message.changes.map(({ dot }) => dot.number))

test('each change reaches each replica once, at any latency', () => {
  for (const ms of [1, 400]) {
    const machines = begin(3, 1_000)
    for (const place of [0, 1, 2]) {
      machines.cut(place, place + 1)
      machines.slow(place, place + 1, ms)
    }
    machines.run(1_000)
    for (const place of [0, 1, 2]) machines.heal(place, place + 1)
    machines.run(3_000)
    let sent = 0
    machines.onSent = ({ message }) => void (sent += message.type === 'changes' ? message.changes.length : 0)
    for (const [i, name] of names(6).entries()) {
      put(machines.all[i % 3], name)
      machines.run(3_000)
    }
    assert.deepEqual([sent, machines.all.map(writesOf)], [12, [6, 6, 6]], `${ms} ms`)
    for (const machine of machines.all) assertIdle(machine)
  }
})

test('local writes are sent at once, only if missing, in one response per request', () => {
  const scene = scriptedReplica(1, 1_000)
  const { say, run, write, copy, machines } = scene
  machines.entriesAtOnce = 1e9
  write(putOf('a'))
  run(2)
  assert.deepEqual(numbersAt(scene, 1), [[1]])
  const [own = 0n] = copy.vector.keys()
  write(putOf('b'), putOf('c'))
  write(putOf('d'))
  run(1_000)
  assert.deepEqual(numbersAt(scene, 1), [])
  for (let i = 0; i < 2; i++) say(1, { type: 'ask', vector: upTo(2, own) })
  run(1_000)
  assert.deepEqual(numbersAt(scene, 1), [[3, 4]])
})

test('the log is read only from the position of the peer', () => {
  const scene = scriptedReplica(1, 1_000)
  const { say, run, write, copy, machines } = scene
  machines.entriesAtOnce = 1
  for (const name of names(700)) write(putOf(name))
  const [own = 0n] = copy.vector.keys()
  for (const number of [100, 401, 699]) {
    numbersAt(scene, 1)
    say(1, { type: 'ask', vector: upTo(number, own) })
    run(2)
    assert.deepEqual(numbersAt(scene, 1), [[number + 1]])
  }
})

test('remote changes are relayed after a delay, including later arrivals, and never to their sender', () => {
  const scene = scriptedReplica(2, 1_000)
  const { say, run } = scene
  say(1, changes(1))
  run(200)
  say(1, changes(2))
  say(2, { type: 'ask', vector: upTo(0) })
  run(40)
  assert.deepEqual(numbersAt(scene, 2), [])
  run(20)
  assert.ok(numbersAt(scene, 2).flat().includes(1))
  say(2, { type: 'ask', vector: upTo(1) })
  run(200)
  assert.deepEqual(numbersAt(scene, 2), [])
  run(100)
  assert.deepEqual([numbersAt(scene, 2), numbersAt(scene, 1)], [[[2]], []])
})

test('a replica asks the sender again once the deltas are durable, and updates other peers soon after', () => {
  const { say, run, got, copy, machine } = scriptedReplica(2, 1_000)
  say(1, changes(1, 2))
  copy.requestFromAll()
  assert.deepEqual([got(1, 'ask').length, got(2, 'ask').length], [0, 1])
  run(2)
  assert.deepEqual([got(1, 'ask'), got(2, 'ask')], [[{ type: 'ask', vector: upTo(2) }], []])
  run(100)
  assert.deepEqual(got(2, 'ask'), [{ type: 'ask', vector: upTo(2) }])
  say(2, changes(1, 2))
  run(2)
  assert.deepEqual([machine.disk.entries.length, got(2, 'ask').length, machine.complaints], [1, 1, []])
})

test('a replica backs off after a causal gap or a full disk', () => {
  for (const isFull of [false, true]) {
    const { say, run, got, copy, machine } = scriptedReplica(1, 1_000)
    copy.onLogFull(isFull)
    say(1, changes(1, 3, 2))
    run(900)
    assert.deepEqual([writesOf(machine), got(1, 'ask')], [isFull ? 0 : 1, []])
    assert.deepEqual(machine.complaints, isFull ? [] : ['copy-not-understood'])
    run(200)
    assert.equal(got(1, 'ask').length, 1)
  }
})

test('the version vector of a peer counts only while it is connected and listed', () => {
  const forget: readonly ((scene: ScriptedReplica) => void)[] = [
    ({ machines }) => machines.cut(0, 1),
    ({ machine, copy, idOf }) => {
      machine.unlisted = idOf(1)
      copy.updatePeers()
    },
    ({ machine, copy, idOf, say }) => {
      machine.unlisted = idOf(1)
      copy.updatePeers()
      // This comes from the deleted replica; its successor is empty.
      say(1, changes(1))
      machine.unlisted = undefined
      copy.updatePeers()
    },
  ]
  for (const act of forget) {
    const scene = scriptedReplica(2, 1_000)
    const { say, run, copy, idOf } = scene
    const known = (): readonly boolean[] => [copy.hasAllOf(idOf(1)), copy.canBeDeleted([idOf(1), idOf(2)])]
    say(1, changes(1))
    assert.equal(copy.hasAllOf(idOf(1)), false)
    run(2)
    copy.updatePeers()
    assert.deepEqual(known(), [true, true])
    act(scene)
    assert.deepEqual(known(), [false, false])
  }
})

test('a replica can be deleted once the remaining ones together have its writes', () => {
  const { say, run, copy, idOf } = scriptedReplica(2, 1_000)
  say(1, changes(1))
  say(2, { type: 'changes', changes: [changeOf(1, 'other', 8n)] })
  run(2)
  assert.deepEqual(
    [[1], [2], [1, 2]].map((places) => copy.canBeDeleted(places.map(idOf))),
    [false, false, true],
  )
})

test('a peer gets a sync request only when it is listed, connects or is reset', () => {
  const { say, got, copy, machine, machines, idOf } = scriptedReplica(1, 1_000)
  const asks = (act: () => void): number => {
    act()
    return got(1, 'ask').length
  }
  const reconnect = (): void => {
    machines.cut(0, 1)
    machines.heal(0, 1)
  }
  const list = (isListed: boolean) => (): void => {
    machine.unlisted = isListed ? undefined : idOf(1)
    copy.updatePeers()
  }
  const hear = (number: number) => (): void => say(1, { type: 'ask', vector: upTo(number) })
  const steps = [list(true), hear(1), hear(2), hear(1), reconnect, list(true), list(false), reconnect, list(true)]
  assert.deepEqual(steps.map(asks), [0, 0, 0, 1, 1, 0, 0, 0, 1])
})

test('a reconnected peer gets no response until it asks again', () => {
  const scene = scriptedReplica(1, 1_000)
  scene.machines.cut(0, 1)
  scene.machines.heal(0, 1)
  scene.write(putOf('a'))
  scene.run(1_000)
  assert.deepEqual(numbersAt(scene, 1), [])
  scene.say(1, NOTHING)
  scene.run(2)
  assert.deepEqual(numbersAt(scene, 1), [[1]])
})

test('a peer gets the full state if the log is compacted during the read', () => {
  const { say, run, write, got, machine } = scriptedReplica(1, 1_000)
  write(putOf('a'))
  run(1_000)
  say(1, NOTHING)
  machine.disk.base = machine.disk.entries.at(-1)
  run(2)
  assert.ok(has(machine, 'a'))
  assert.equal(got(1, 'cells')[0]?.cells.length, 1)
})
