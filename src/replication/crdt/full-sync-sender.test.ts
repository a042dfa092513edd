/** Sending the full state to peers that cannot catch up from the log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { names, putOf, register, scriptedReplica, upTo, type ScriptedReplica } from './scripted-peers.testkit.ts'

const NOTHING = { type: 'ask', vector: new Map<bigint, number>() } as const

/** A replica with an empty log and `count` entries, two of which fill a message. */
function filled(peers: number, count: number): ScriptedReplica {
  const scene = scriptedReplica(peers, 0)
  scene.write(...names(count).map((name) => putOf(name, 140_000)))
  scene.run(1_000)
  assert.equal(scene.machine.disk.entries.length, 0)
  return scene
}

const sequences = ({ got }: ScriptedReplica, place = 1): readonly number[] =>
  got(place, 'cells').map(({ sequence }) => sequence)

test('messages are bounded in size, with at most four unacknowledged', () => {
  const scene = filled(1, 15)
  const { say, got, copy, machine } = scene
  say(1, NOTHING)
  const sent = got(1, 'cells')
  const stream = sent[0]?.stream ?? 0
  assert.equal(sent.length, 4)
  say(1, { type: 'more', stream: stream + 1, taken: 2 })
  say(1, { type: 'more', stream, taken: 5 })
  assert.deepEqual(sequences(scene), [])
  assert.equal(copy.canBeDeleted([]), false)
  for (const [taken, total] of [
    [1, 5],
    [0, 5],
    [5, 8],
  ] as const) {
    say(1, { type: 'more', stream, taken })
    sent.push(...got(1, 'cells'))
    assert.equal(sent.length, total)
  }
  assert.deepEqual(
    sent.map(({ sequence, cells, isLast }) => [sequence, cells.length, isLast]),
    Array.from({ length: 8 }, (_, i) => [i, i < 7 ? 2 : 1, i === 7]),
  )
  assert.deepEqual(
    sent.flatMap(({ cells }) => cells.map(({ key }) => key)),
    names(15).map(register),
  )
  assert.equal(machine.strain.open.size, 0)
})

test('a message blocked by backpressure is sent later, exactly once', () => {
  const scene = filled(1, 5)
  scene.machines.fill(0, 1, true)
  scene.say(1, NOTHING)
  scene.run(100)
  scene.machines.fill(0, 1, false)
  assert.deepEqual(
    scene.got(1, 'cells').flatMap(({ cells }) => cells.map(({ key }) => key)),
    names(5).map(register),
  )
})

test('a replica cannot be deleted during a transfer, even if a peer has all its writes', () => {
  const { say, copy, idOf, machines, machine } = filled(2, 10)
  say(2, { type: 'ask', vector: copy.vector })
  assert.deepEqual([copy.canBeDeleted([idOf(2)]), copy.canBeDeleted([idOf(1)])], [true, false])
  say(1, NOTHING)
  assert.equal(copy.canBeDeleted([idOf(2)]), false)
  machines.cut(0, 1)
  assert.deepEqual([copy.canBeDeleted([idOf(2)]), machine.strain.open.size], [true, 0])
})

test('two transfers run concurrently, and a third starts when one completes', () => {
  const scene = filled(3, 10)
  for (const place of [1, 2, 3]) scene.say(place, NOTHING)
  scene.run(3_000)
  assert.deepEqual(
    [1, 2, 3].map((place) => sequences(scene, place).length),
    [4, 4, 0],
  )
  scene.say(1, { type: 'ask', vector: scene.copy.vector })
  scene.run(1_000)
  assert.deepEqual(
    [1, 2, 3].map((place) => sequences(scene, place).length),
    [0, 0, 4],
  )
})

test('the log is retained after the snapshot until the receiver asks again, disconnects or is deleted', () => {
  const ends: Record<string, (scene: ScriptedReplica) => void> = {
    asked: ({ say, copy }) => say(1, { type: 'ask', vector: copy.vector }),
    away: ({ machines }) => machines.cut(0, 1),
    deleted({ machine, copy, idOf }) {
      machine.unlisted = idOf(1)
      copy.updatePeers()
    },
  }
  for (const [name, end] of Object.entries(ends))
    for (const count of [1, 10]) {
      const scene = filled(2, count)
      scene.say(1, NOTHING)
      for (const one of names(3, 'new')) scene.write(putOf(one))
      scene.say(2, NOTHING)
      scene.run(1_000)
      assert.equal(scene.machine.disk.entries.length, 3)
      scene.machines.cut(0, 2)
      end(scene)
      scene.write(putOf('last'))
      scene.run(1_000)
      assert.deepEqual([scene.machine.disk.entries.length, scene.machine.strain.open.size], [0, 0], name)
    }
})

test('a sync request that crosses the start of a transfer does not restart it', () => {
  for (const isConfirmed of [true, false]) {
    const scene = filled(1, 10)
    const { say, got, run } = scene
    say(1, NOTHING)
    const stream = got(1, 'cells')[0]?.stream ?? 0
    say(1, NOTHING)
    if (isConfirmed) say(1, { type: 'more', stream, taken: 0 })
    run(9_000)
    assert.deepEqual(sequences(scene), [])
    // Version 0.2.0 sends no acknowledgement, and may have ignored the transfer.
    run(2_000)
    assert.deepEqual(sequences(scene), isConfirmed ? [] : [0, 1, 2, 3])
    run(30_000)
    assert.deepEqual(sequences(scene), [])
  }
})

test('a transfer restarts at once for a peer that aborted, reconnected or was reset', () => {
  const events: readonly ((scene: ScriptedReplica, stream: number) => void)[] = [
    ({ say }, stream) => say(1, { type: 'more', stream, taken: 0 }),
    ({ machines }) => {
      machines.cut(0, 1)
      machines.heal(0, 1)
    },
    () => undefined,
  ]
  for (const [place, event] of events.entries()) {
    const scene = filled(1, 10)
    const ask = { type: 'ask', vector: upTo(1) } as const
    scene.say(1, ask)
    const stream = scene.got(1, 'cells')[0]?.stream ?? 0
    event(scene, stream)
    scene.say(1, place === 2 ? NOTHING : ask)
    const again = scene.got(1, 'cells')
    assert.deepEqual([again.length, scene.machine.strain.open.size], [4, 2])
    assert.notEqual(again[0]?.stream, stream)
  }
})

test('a transfer to a deleted replica gives its snapshot to a waiting peer', () => {
  const scene = filled(3, 10)
  const { say, copy, machine, idOf, run } = scene
  copy.updatePeers()
  for (const place of [1, 2, 3]) say(place, NOTHING)
  assert.deepEqual([sequences(scene, 1).length, sequences(scene, 3).length], [4, 0])
  machine.unlisted = idOf(1)
  copy.updatePeers()
  run(1_100)
  assert.deepEqual([sequences(scene, 1).length, sequences(scene, 3).length], [0, 4])
})

test('the request of an unlisted peer is answered once it is listed again, or asks again', () => {
  for (const isListed of [true, false]) {
    const scene = filled(1, 10)
    const { say, got, copy, machine, idOf, run } = scene
    copy.updatePeers()
    say(1, NOTHING)
    say(1, { type: 'more', stream: got(1, 'cells')[0]?.stream ?? 0, taken: 0 })
    machine.unlisted = idOf(1)
    copy.updatePeers()
    scene.write(putOf('later'))
    run(1_100)
    assert.deepEqual([sequences(scene), machine.strain.open.size], [[], 0])
    if (isListed) {
      machine.unlisted = undefined
      copy.updatePeers()
    } else say(1, NOTHING)
    assert.deepEqual(sequences(scene), [0, 1, 2, 3])
  }
})
