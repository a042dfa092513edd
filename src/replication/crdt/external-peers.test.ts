/** The limits on external peers. What they reject changes nothing, and the replica keeps serving. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../platform/base/index.ts'
import type { Change, CrdtMessage } from '../../protocol/wire/index.ts'
import type { CellsMessage } from './full-sync-merge.ts'
import type { ScriptedReplica } from './scripted-peers.testkit.ts'
import { cellWith, changeOf, has, names, putOf, scriptedReplica, upTo } from './scripted-peers.testkit.ts'

type Client = { readonly got: CrdtMessage[]; readonly ends: string[]; say(...messages: readonly CrdtMessage[]): void }

function attach({ copy }: ScriptedReplica): Client {
  const [got, ends] = [[], []] as [CrdtMessage[], string[]]
  const peer = copy.attach({ send: (message) => void got.push(message), end: (why) => void ends.push(why.message) })
  assert.ok(peer.ok)
  return { got, ends, say: (...messages) => messages.forEach((message) => peer.value.onMessage(message)) }
}

const changes = (...some: readonly Change[]): CrdtMessage => ({ type: 'changes', changes: some })
const piece = (sequence: number, keys: readonly string[], more: Partial<CellsMessage> = {}): CellsMessage => ({
  type: 'cells',
  stream: 1,
  sequence,
  vector: upTo(1),
  cells: keys.map((key) => cellWith(key)),
  isLast: false,
  ...more,
})

test('an invalid import is rejected whole, with its cause', () => {
  const good = changeOf(1, 'a')
  const actors = Array.from({ length: 65_537 }, (_, i) => BigInt(i))
  const [bytes, cell] = [new Uint8Array(1_572_865), cellWith('a')]
  const forever = { type: 'put', timeMs: 1, bytes: EMPTY, endsMs: Number.MAX_SAFE_INTEGER } as const
  const cases: readonly (readonly [RegExp, ...CrdtMessage[]])[] = [
    [/depend on writes/, changes(good, changeOf(3, 'b'))],
    [/depend on writes/, changes(good, { ...changeOf(2, 'b'), replaces: [{ run: 8n, number: 1 }] })],
    [/unknown type/, changes(good, { ...changeOf(2, 'b'), cell: Uint8Array.of(6, 0, 1) })],
    [/TTL is too large/, changes(good, { ...changeOf(2, 'b'), effect: forever })],
    [/a value has 1572865 bytes/, changes(good, { ...changeOf(2, 'b'), effect: { type: 'put', timeMs: 1, bytes } })],
    [
      /a value has 1572865 bytes/,
      piece(0, [], { cells: [{ ...cell, held: [{ dot: good.dot, timeMs: 1, bytes, shares: [] }] }] }),
    ],
    [/65536 actors/, { type: 'changes', changes: actors.map((actor) => changeOf(1, 'a', actor)) }],
    [/65536 actors/, piece(0, [], { vector: new Map(actors.map((actor) => [actor, 1])), isLast: true })],
    [/messages .* out of order/, piece(0, ['a']), piece(2, ['b'], { isLast: true })],
    [/entries .* out of order/, piece(0, ['b']), piece(1, ['a'], { isLast: true })],
    [/vector changes/, piece(0, ['a']), piece(1, ['b'], { vector: upTo(2), isLast: true })],
    [/does not cover/, piece(0, ['a'], { vector: upTo(1, 8n), isLast: true })],
    [/in flight/, ...names(5).map(() => changes())],
  ]
  for (const [why, ...messages] of cases) {
    const replica = scriptedReplica(0, 100)
    const client = attach(replica)
    client.say(...messages)
    replica.run(100)
    assert.match(client.ends.join(), why)
    assert.deepEqual([replica.copy.vector.size, has(replica.machine, 'a')], [0, false], why.source)
    attach(replica).say(piece(0, ['a'], { isLast: true }))
    replica.run(100)
    assert.ok(has(replica.machine, 'a'), why.source)
  }
})

test('a replica has at most 32 external peers, which count as no replica', () => {
  const replica = scriptedReplica(1, 100)
  replica.write(putOf('a'))
  for (let i = 0; i < 32; i++) attach(replica).say({ type: 'ask', vector: replica.copy.vector })
  assert.equal(replica.copy.attach({ send() {}, end() {} }).ok, false)
  let copies = 0
  replica.copy.confirm(2, (count) => (copies = count))
  replica.run(2_000)
  assert.deepEqual([copies, replica.copy.lastKnownLags().length], [1, 2])
})

test('a stalled snapshot releases the log and the engine', () => {
  const replica = scriptedReplica(0, 2)
  const fill = (): void => {
    for (const name of names(12)) replica.write(putOf(name, 200_000))
    replica.run(1_000)
  }
  fill()
  const client = attach(replica)
  client.say({ type: 'ask', vector: new Map() })
  assert.equal(client.got.length, 4, 'the window')
  fill()
  assert.ok(replica.machine.disk.entries.length >= 12, 'the peer needs the log after the snapshot')
  replica.run(60_000)
  assert.match(client.ends.join(), /stalled/)
  fill()
  assert.deepEqual([replica.machine.disk.entries.length < 12, replica.machine.strain.open.size], [true, 0])
})

test('a peer that asks for less during a read of the log gets its changes in causal order', () => {
  const replica = scriptedReplica(0, 100)
  replica.write(putOf('a'))
  const { vector } = replica.copy
  replica.write(putOf('b'))
  const client = attach(replica)
  client.say({ type: 'ask', vector }, { type: 'ask', vector: new Map() })
  replica.run(100)
  const [answer] = client.got
  assert.equal(answer?.type === 'changes' && answer.changes[0]?.dot.number, 1)
})

test('a read of the log that a merge overtakes is answered with a snapshot', () => {
  const replica = scriptedReplica(0, 100)
  replica.write(putOf('own'))
  replica.machines.readMs = 500
  const exporter = attach(replica)
  exporter.say({ type: 'ask', vector: new Map() })
  // From now on the log may have changes that depend on the merged ones, which it lacks.
  attach(replica).say(piece(0, ['merged'], { isLast: true }))
  replica.run(5_000)
  assert.deepEqual(
    exporter.got.map(({ type }) => type),
    ['cells'],
  )
})
