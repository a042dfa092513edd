/** Numbers that a peer can encode but no replica sends. They are rejected, and the replica goes on working. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../platform/base/index.ts'
import type { CrdtMessage, Change, DottedValue, VersionVector } from '../../protocol/wire/index.ts'
import type { ScriptedReplica } from './scripted-peers.testkit.ts'
import { changeOf, has, heldAt, putOf, register, scriptedReplica, upTo } from './scripted-peers.testkit.ts'
import { MAX_NUMBER, whyInvalid } from './validation.ts'

const HUGE = Number.MAX_SAFE_INTEGER
const REJECTED = ['copy-not-understood']
const FIRST = { run: 7n, number: 1 }

const change = (effect: Change['effect']): CrdtMessage => ({
  type: 'changes',
  changes: [{ ...changeOf(1, 'key'), effect }],
})

function snapshot(vector: VersionVector, value: Partial<DottedValue> = {}): Extract<CrdtMessage, { type: 'cells' }> {
  const held = [{ dot: FIRST, timeMs: 1, bytes: EMPTY, shares: [], ...value }]
  return { type: 'cells', stream: 1, sequence: 0, vector, cells: [{ key: register('key'), held }], isLast: true }
}

/** Overwrites the key and restarts before a checkpoint, so that the write is replayed from the log. */
function assertWorks({ machines, machine, write, run }: ScriptedReplica): void {
  write(putOf('key', 3))
  write(putOf('other'))
  machines.restart(0)
  run(100)
  assert.deepEqual(
    heldAt(machine, register('key')).map(({ bytes }) => bytes.length),
    [3],
  )
}

test('a message with a number out of range changes nothing', () => {
  for (const number of [MAX_NUMBER + 1, HUGE]) {
    const messages: Record<string, CrdtMessage> = {
      'TTL of a put': change({ type: 'put', timeMs: 1, bytes: EMPTY, endsMs: number }),
      'TTL of an addition': change({ type: 'add', life: FIRST, amount: 1n, endsMs: number }),
      'TTL in a snapshot': snapshot(upTo(1), { endsMs: number }),
      'timestamp of a put': change({ type: 'put', timeMs: number, bytes: EMPTY }),
      'timestamp in a snapshot': snapshot(upTo(1), { timeMs: number }),
      'dot of a change': { type: 'changes', changes: [changeOf(number, 'key')] },
      'vector of a snapshot': snapshot(upTo(number)),
      'vector of a question': { type: 'ask', vector: upTo(number) },
      'vector of an answer': { type: 'have', number: 1, vector: upTo(number) },
    }
    for (const [what, message] of Object.entries(messages)) {
      const replica = scriptedReplica(1, 100)
      replica.say(1, message)
      replica.run(100)
      assert.deepEqual(replica.machine.complaints, REJECTED, what)
      assert.deepEqual([replica.copy.vector.size, replica.copy.lastKnownLags()[0]?.lacks], [0, 0], what)
      assertWorks(replica)
    }
  }
})

test('a snapshot with a value that its vector does not cover is rejected', () => {
  const uncovered = snapshot(upTo(1), { dot: { run: 7n, number: 2 } })
  const streams: readonly (readonly CrdtMessage[])[] = [
    [uncovered],
    [snapshot(upTo(1), { shares: [{ run: 8n, upTo: HUGE, sum: 1n }] })],
    [
      { ...uncovered, cells: [], isLast: false },
      { ...uncovered, sequence: 1, vector: upTo(2) },
    ],
  ]
  for (const messages of streams) {
    const replica = scriptedReplica(1, 100)
    for (const message of messages) replica.say(1, message)
    replica.run(100)
    assert.deepEqual([replica.machine.complaints, has(replica.machine, 'key')], [REJECTED, false])
    assertWorks(replica)
  }
})

test('a peer cannot advance the sequence number of this replica', () => {
  const replica = scriptedReplica(1, 100)
  replica.write(putOf('own'))
  const [actor = 0n] = replica.copy.vector.keys()
  const claiming = (number: number): CrdtMessage => snapshot(new Map([...upTo(1), [actor, number]]))
  for (const number of [2, MAX_NUMBER, HUGE]) replica.say(1, claiming(number))
  replica.run(100)
  assert.deepEqual([replica.machine.complaints.length, replica.machine.fullSyncs], [3, 0])
  replica.say(1, claiming(1))
  replica.run(100)
  assert.deepEqual([replica.machine.complaints.length, replica.machine.fullSyncs], [3, 1])
  assertWorks(replica)
})

test('the largest TTL is accepted, and relayed in a form that the next replica accepts', () => {
  const replica = scriptedReplica(2, 100)
  replica.say(1, change({ type: 'put', timeMs: MAX_NUMBER, bytes: EMPTY, endsMs: MAX_NUMBER }))
  replica.say(2, { type: 'ask', vector: new Map() })
  replica.run(500)
  assert.ok(has(replica.machine, 'key'))
  assert.deepEqual(
    replica.got(2, 'changes').map((message) => whyInvalid(message, { run: 1n, number: 0 })),
    [undefined],
  )
})

test('the lag behind many actors with the largest sequence number can be encoded', () => {
  const replica = scriptedReplica(1, 100)
  const vector = new Map(Array.from({ length: 100 }, (_, actor) => [BigInt(actor), MAX_NUMBER]))
  replica.say(1, { type: 'ask', vector })
  assert.equal(replica.copy.lastKnownLags()[0]?.lacks, HUGE)
})
