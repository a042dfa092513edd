import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, groupId, logIndex, memberId, term } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import type { Links, SendOptions } from '../../../replication/transport/index.ts'
import type { RaftMessage } from '../../../raft/index.ts'
import { LIMITS } from '../limits.ts'
import { createTransport, type ServerTransport } from './transport.ts'

const [SELF, PEER] = [memberId(1n), memberId(2n)]
const GROUP = groupId(1)

/** A transport that records frames instead of sending them. `turn` runs code as one turn. */
function rig(isCongested = false): {
  transport: ServerTransport
  sent: Uint8Array[]
  options: (SendOptions | undefined)[]
  turn: (code: () => void) => void
} {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('s')
  const sent: Uint8Array[] = []
  const options: (SendOptions | undefined)[] = []
  const links: Links = {
    setPeers() {},
    requireProtocol() {},
    send(_to, _lane, parts, given) {
      options.push(given)
      sent.push(concatBytes(parts))
      return 'sent'
    },
    isUp: () => true,
    isIsolated: () => false,
    isCongested: () => isCongested,
    stats: () => [],
    pause() {},
    resume() {},
    close() {},
  }
  const transport = createTransport(world, links, () => [PEER])
  return {
    transport,
    sent,
    options,
    turn(code) {
      world.clock.setTimer(0, code)
      simulation.run({ untilMs: simulation.nowMs + 1 })
    },
  }
}

function append(index: number, sizeBytes: number): RaftMessage {
  return {
    type: 'append',
    from: SELF,
    to: PEER,
    term: term(1),
    prevIndex: logIndex(index - 1),
    prevTerm: term(1),
    commit: logIndex(0),
    entries: [{ index: logIndex(index), term: term(1), type: 'normal', data: new Uint8Array(sizeBytes) }],
  }
}

/** The entry indexes received, per frame. */
function arriving(transport: ServerTransport, sent: readonly Uint8Array[]): number[][] {
  return sent.map((bytes) => {
    const frame = transport.decode(SELF, bytes)
    assert.ok(frame?.type === 'raft')
    return frame.messages.map(({ message }) => (message.type === 'append' ? (message.entries[0]?.index ?? 0) : 0))
  })
}

test('a turn’s Raft messages to one peer are sent as one frame', () => {
  const { transport, sent, turn } = rig()
  turn(() => {
    for (let index = 1; index <= 100; index++) transport.of(GROUP).sendRaft(PEER, append(index, 100))
  })
  assert.deepEqual(arriving(transport, sent), [Array.from({ length: 100 }, (_, i) => i + 1)])
})

test('a full window of appends is split, in order, into frames within the size limit', () => {
  const { transport, sent, turn } = rig()
  const count = LIMITS.raft.maxInflightBytes / LIMITS.raft.maxAppendBytes + 1
  turn(() => {
    for (let index = 1; index <= count; index++) {
      transport.of(GROUP).sendRaft(PEER, append(index, LIMITS.raft.maxAppendBytes))
    }
  })
  for (const bytes of sent) assert.ok(bytes.length <= LIMITS.links.maxFrameBytes, `${bytes.length} bytes`)
  assert.deepEqual(
    arriving(transport, sent).flat(),
    Array.from({ length: count }, (_, i) => i + 1),
  )
})

test('on a congested link, heartbeats and lease requests are urgent, and only a repeated append has the same id', () => {
  const { transport, sent, options, turn } = rig(true)
  const group = transport.of(GROUP)
  turn(() => {
    for (const index of [1, 2, 1]) group.sendRaft(PEER, append(index, 100))
    group.sendRaft(PEER, {
      type: 'heartbeat',
      from: SELF,
      to: PEER,
      term: term(1),
      commit: logIndex(0),
      round: 1,
      promiseMs: 0,
    })
  })
  assert.deepEqual(arriving(transport, sent), [[0], [1], [2], [1]])
  const [, first, second, repeated] = options.map((given) => given?.id)
  assert.ok(first === repeated && first !== second)
  group.sendControl(PEER, { type: 'leaseAsks', group: GROUP, incarnation: 1n, asks: [] })
  assert.deepEqual(
    options.map((given) => given?.isUrgent === true),
    [true, false, false, false, true],
  )
})
