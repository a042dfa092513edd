import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Result } from '../../platform/base/index.ts'
import { concatBytes, groupId, InvariantViolation, logIndex, memberId, term, toHex } from '../../platform/base/index.ts'
import { decodeClockNote, encodeClockNote } from './clock-command.ts'
import { decodeCommand, encodeCommand, withCommandTime } from './command.ts'
import { decodePeerFrame, encodePeerFrame } from './peer-frame.ts'
import type { PeerFrame } from './peer-types.ts'
import {
  decodeLeaseCheckpoints,
  decodeLeaseExpiry,
  encodeLeaseCheckpoints,
  encodeLeaseExpiry,
} from './lease-command.ts'
import { arbitraryCheckpoints, arbitraryCommand, arbitraryExpiry, arbitraryFrame } from './peer.testkit.ts'
import { exampleCommand, exampleFrames, exampleMessages } from './peer-examples.testkit.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

const numRuns = Number(process.env['SKEIN_SEEDS'] ?? 300)

// If one of these changes, the protocol has changed. Old and new members must still understand each other, and old logs
// must be readable.
const GOLDEN_MESSAGES = {
  vote: '0101010000000107000000a8a7a6a5a4a3a2a10b000000000000000500000000000000010009000000000000000400000000000000',
  voteReply: '0101010000000207000000a8a7a6a5a4a3a2a10b0000000000000005000000000000000001',
  append:
    '0101010000000307000000a8a7a6a5a4a3a2a10b000000000000000500000000000000000000000100000004000000000000000800000000000000020000000400000000000000000300000070757405000000000000000100000000',
  appendReply:
    '0101010000000407000000a8a7a6a5a4a3a2a10b00000000000000050000000000000009000000000000000106000000000000000300000000000000',
  heartbeat: '0101010000000507000000a8a7a6a5a4a3a2a10b00000000000000050000000000000008000000000000000c00000000000000',
  heartbeatReply: '0101010000000607000000a8a7a6a5a4a3a2a10b0000000000000005000000000000000c00000000000000',
  snapshot:
    '0101010000000707000000a8a7a6a5a4a3a2a10b0000000000000005000000000000000800000000000000040000000000000001020000000b00000000000000a8a7a6a5a4a3a2a1010000000b000000000000000000000001000000a8a7a6a5a4a3a2a1',
  readIndex: '0101010000000807000000a8a7a6a5a4a3a2a10b000000000000000500000000000000ffffffffffff1f00',
  readIndexReply:
    '0101010000000907000000a8a7a6a5a4a3a2a10b0000000000000005000000000000000300000000000000080000000000000000',
  timeoutNow: '0101010000000a07000000a8a7a6a5a4a3a2a10b000000000000000500000000000000',
  commit: '0101010000000b07000000a8a7a6a5a4a3a2a10b0000000000000005000000000000000900000000000000',
}

const GOLDEN_FRAMES = {
  raft: '010100000000',
  proposal: '010207000000a8a7a6a5a4a3a2a10300000000000000110000000000000007000000636f6d6d616e64',
  proposalRefused: '010307000000030000000000000011000000000000000a0000006e6f742d6c6561646572080000006772c3b6c39f6572',
  snapshotStart:
    '0104070000000200000000000000a8a7a6a5a4a3a2a10b0000000000000005000000000000000800000000000000040000000000000006000000636f6e666967',
  snapshotChunk: '0105070000000200000000000000010000000000000002000000010000006b0100000076010000006c00000000',
  snapshotEnd: '01060700000002000000000000000200000000000000',
  snapshotProgress: '01090700000002000000000000000100000000000000',
  snapshotAck: '01070700000002000000000000000001090000006469736b2d66756c6c020000006e6f',
  leaseAsks: '010a070000000300000000000000020000000100000000000000013412000000000000020000000000000000feffffffffffffff',
  leaseAnswers:
    '010b070000000300000000000000030000000100000000000000003c0000000000000078e60000000000000200000000000000010000000000000000000000000000000003000000000000000200000000000000000000000000000000',
  hashRequest: '01100700000003000000000000000201000000000000',
  hashReply: '011107000000030000000000000001efbeadde0201000000000000000000000000000000',
  spaces:
    '010c0200000007000000060000006f7264657273050000000000000001a8a7a6a5a4a3a2a10100100000000000000700000000000000080000000500000063617274730000000000000000000001000000060000006f726465727306000000613a373830310500000065752d3161060000007261636b2e370100',
  causal:
    '010d070000000203000000000500000000000000030000000000000001000000630100000005000000000000000200000000000000010201000000000000010000007601010000006e000000000204000000000000000100000000000000feffffffffffffff01010000006d000000000709000000000000000100000000000000',
  version: '010e05000000302e332e30',
  clock: '01120068e5cf8b010000',
  stopping: '0108',
}

const GOLDEN_COMMANDS = {
  withSession:
    '0103020101a8a7a6a5a4a3a2a1030000000000000011000000000000000f00000000000000026d650400000000000000626f6479',
  withUser:
    '0101020102a8a7a6a5a4a3a2a1030000000000000011000000000000000f000000000000000300616e6e0900000000000000626f6479',
  without: '0101020100a8a7a6a5a4a3a2a1030000000000000011000000000000000f00000000000000626f6479',
}

const joined = (frame: PeerFrame): Uint8Array => concatBytes(encodePeerFrame(frame))

function refused(result: Result<unknown>, pattern: RegExp = /./): void {
  assert.ok(!result.ok)
  assert.equal(result.error.code, 'protocol-error')
  assert.match(result.error.message, pattern)
}

const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'))

for (const [type, hex] of Object.entries(GOLDEN_MESSAGES)) {
  test(`golden vector: Raft message ${type}`, () => {
    const message = exampleMessages[type as keyof typeof exampleMessages]
    const frame: PeerFrame = { type: 'raft', messages: [{ group: groupId(7), message }] }
    assert.equal(toHex(joined(frame)), hex)
    assert.deepEqual(decodePeerFrame(bytesOf(hex)), { ok: true, value: frame })
  })
}

for (const [type, hex] of Object.entries(GOLDEN_FRAMES)) {
  test(`golden vector: frame ${type}`, () => {
    const frame = exampleFrames[type as keyof typeof exampleFrames]
    assert.equal(toHex(joined(frame)), hex)
    assert.deepEqual(decodePeerFrame(bytesOf(hex)), { ok: true, value: frame })
  })
}

test('golden vectors: commands', () => {
  const without = { ...exampleCommand, kind: 'put' as const, session: undefined }
  assert.equal(toHex(encodeCommand(exampleCommand)), GOLDEN_COMMANDS.withSession)
  assert.equal(toHex(encodeCommand(without)), GOLDEN_COMMANDS.without)
  const withUser = { ...without, user: { name: 'ann', revision: 9 } }
  assert.equal(toHex(encodeCommand(withUser)), GOLDEN_COMMANDS.withUser)
  assert.deepEqual(decodeCommand(bytesOf(GOLDEN_COMMANDS.withUser)), { ok: true, value: withUser })
  assert.deepEqual(decodeCommand(bytesOf(GOLDEN_COMMANDS.withSession)), { ok: true, value: exampleCommand })
  assert.deepEqual(decodeCommand(bytesOf(GOLDEN_COMMANDS.without)), { ok: true, value: without })
})

// structuredClone is needed because the generator's objects have no prototype.
test('frames and commands survive the round trip', () => {
  fc.assert(
    fc.property(arbitraryFrame, (frame) =>
      assert.deepEqual(decodePeerFrame(joined(frame)), { ok: true, value: structuredClone(frame) }),
    ),
    { seed: SEED, numRuns },
  )
  fc.assert(
    fc.property(arbitraryCommand, (command) =>
      assert.deepEqual(decodeCommand(encodeCommand(command)), { ok: true, value: structuredClone(command) }),
    ),
    { seed: SEED, numRuns },
  )
})

test('lease expiries and checkpoints: golden vectors, round trips and malformed input', () => {
  const expiry = { term: term(5), ids: [0x1234n, -2n] }
  const checkpoints = { term: term(5), checkpoints: [{ id: -2n, remaining: 430 }] }
  const expiryHex = '0500000000000000020000003412000000000000feffffffffffffff'
  const checkpointsHex = '050000000000000001000000feffffffffffffffae01000000000000'
  assert.equal(toHex(encodeLeaseExpiry(expiry)), expiryHex)
  assert.equal(toHex(encodeLeaseCheckpoints(checkpoints)), checkpointsHex)
  const both = (bytes: Uint8Array): void => {
    for (const [decode, encode] of [
      [decodeLeaseExpiry, encodeLeaseExpiry],
      [decodeLeaseCheckpoints, encodeLeaseCheckpoints],
    ] as const) {
      const decoded = decode(bytes)
      if (decoded.ok) assert.deepEqual(encode(decoded.value as never), bytes)
      else assert.equal(decoded.error.code, 'protocol-error')
    }
  }
  fc.assert(
    fc.property(arbitraryExpiry, arbitraryCheckpoints, fc.uint8Array({ maxLength: 60 }), (some, more, random) => {
      const encoded = encodeLeaseExpiry(some)
      assert.deepEqual(decodeLeaseExpiry(encoded), { ok: true, value: structuredClone(some) })
      assert.deepEqual(decodeLeaseCheckpoints(encodeLeaseCheckpoints(more)), { ok: true, value: structuredClone(more) })
      refused(decodeLeaseExpiry(encoded.subarray(0, -1)))
      both(random)
      both(encoded)
    }),
    { seed: SEED, numRuns },
  )
  refused(decodeLeaseExpiry(bytesOf('0500000000000000ffffffff')), /items of at least/)
})

test('every proper prefix of a frame, and a frame with one byte more, is a protocol-error', () => {
  fc.assert(
    fc.property(arbitraryFrame, fc.nat(255), (frame, extra) => {
      const whole = joined(frame)
      const step = Math.max(1, Math.floor(whole.length / 60))
      // Older servers send this frame without its last field.
      const older = frame.type === 'spaces' ? whole.length - 4 - 4 * frame.fullFolders.length : undefined
      for (let length = 0; length < whole.length; length += step)
        if (length !== older) refused(decodePeerFrame(whole.subarray(0, length)))
      refused(decodePeerFrame(concatBytes([whole, new Uint8Array([extra])])))
    }),
    { seed: SEED, numRuns: Math.ceil(numRuns / 3) },
  )
})

test('mutated and random bytes never throw, and what decodes encodes to the same bytes', () => {
  const mutated = fc
    .tuple(arbitraryFrame, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 }))
    .map(([frame, changes]) => {
      const bytes = joined(frame)
      for (const [at, value] of changes) bytes[at % bytes.length] = value
      return bytes
    })
  const random = fc.uint8Array({ maxLength: 80 }).map((bytes) => concatBytes([new Uint8Array([1]), bytes]))
  let understood = 0
  fc.assert(
    fc.property(fc.oneof(mutated, random), (bytes) => {
      const decoded = decodePeerFrame(bytes)
      if (!decoded.ok) return assert.equal(decoded.error.code, 'protocol-error')
      understood++
      // Each value has exactly one encoding, because the decoder ignores nothing. The exception is a failure message,
      // which is truncated if too long.
      const cutText = ['proposalRefused', 'snapshotAck', 'hashReply'].includes(decoded.value.type)
      if (!cutText) assert.deepEqual(joined(decoded.value), bytes)
    }),
    { seed: SEED, numRuns: numRuns * 2 },
  )
  assert.ok(understood > 0)
  fc.assert(
    fc.property(arbitraryCommand, fc.nat(), fc.nat(255), (command, at, value) => {
      const bytes = encodeCommand(command)
      bytes[at % bytes.length] = value
      const decoded = decodeCommand(bytes)
      if (decoded.ok) assert.deepEqual(encodeCommand(decoded.value), bytes)
      else assert.equal(decoded.error.code, 'protocol-error')
    }),
    { seed: SEED, numRuns },
  )
})

test('a count that exceeds the remaining frame is rejected before allocating', () => {
  refused(decodePeerFrame(bytesOf('0101ffffffff')), /items of at least/)
  refused(decodePeerFrame(bytesOf('010507000000020000000000000001000000000000000000ffffffff')), /items of at least/)
})

test('clock command: golden vector and malformed input', () => {
  const body = encodeClockNote({ term: term(5) })
  assert.equal(toHex(body), '0500000000000000')
  assert.deepEqual(decodeClockNote(body), { ok: true, value: { term: 5 } })
  refused(decodeClockNote(body.subarray(0, -1)))
  refused(decodeClockNote(bytesOf('050000000000000001')))
  const command = { ...exampleCommand, kind: 'clock' as const, timeMs: 1_700_000_000_000, body }
  const encoded = encodeCommand(command)
  assert.equal(toHex(encoded.subarray(37, 45)), '0068e5cf8b010000')
  assert.deepEqual(decodeCommand(encoded), { ok: true, value: command })
})

test('a command’s time follows its fixed header, and is set on a copy', () => {
  const command = { ...exampleCommand, kind: 'do' as const, timeMs: 0 }
  const encoded = encodeCommand(command)
  const timed = withCommandTime(encoded, 1_700_000_000_000)
  assert.equal(toHex(timed.subarray(37, 45)), '0068e5cf8b010000')
  assert.deepEqual(decodeCommand(encoded), { ok: true, value: command })
  assert.deepEqual(decodeCommand(timed), { ok: true, value: { ...command, timeMs: 1_700_000_000_000 } })
  const without = encodeCommand({ ...exampleCommand, kind: 'txn' })
  assert.equal(toHex(encoded.subarray(45)), toHex(without.subarray(37)))
})

test('invalid versions, kinds, flags, numbers, ids, order and codes are rejected', () => {
  const vote = GOLDEN_MESSAGES.vote
  const change = (hex: string, at: number, value: string): Uint8Array =>
    bytesOf(hex.slice(0, at * 2) + value + hex.slice(at * 2 + value.length))
  refused(decodePeerFrame(bytesOf('0208')), /format 2 is not 1/)
  refused(decodePeerFrame(bytesOf('01ff')), /unknown kind of frame/)
  refused(decodePeerFrame(change(vote, 6, 'ee')), /unknown Raft message/)
  refused(decodePeerFrame(change(vote, 11, '0000000000000000')), /member id 0/)
  refused(decodePeerFrame(change(vote, 27, '0000000000002000')), /2\^53/)
  refused(decodePeerFrame(change(vote, 35, '02')), /flag 2/)
  refused(decodePeerFrame(change(GOLDEN_MESSAGES.snapshot, 56, 'ffffffffffffffff')), /not ascending/)
  refused(decodePeerFrame(change(GOLDEN_FRAMES.proposalRefused, 26, '5a')), /unknown failure code/)
  refused(decodePeerFrame(change(GOLDEN_FRAMES.proposalRefused, 42, 'ff')), /malformed text/)
  refused(decodePeerFrame(change(GOLDEN_MESSAGES.append, 35, 'feffffffffff1f00')), /beyond the highest index/)
  refused(decodeCommand(change(GOLDEN_COMMANDS.without, 0, '02')), /version 2 is not 1/)
  refused(decodeCommand(change(GOLDEN_COMMANDS.without, 1, 'ff')), /unknown kind/)
  refused(decodeCommand(change(GOLDEN_COMMANDS.without, 4, '04')), /flags 4/)
  refused(decodeCommand(change(GOLDEN_COMMANDS.without, 29, '12')), /completedBelow above sequence/)
  refused(decodeCommand(change(GOLDEN_COMMANDS.withSession, 37, '00')), /session id of 0 bytes/)
  refused(decodeCommand(change(GOLDEN_COMMANDS.withSession, 37, '41')), /session id of 65 bytes/)
})

test('large data is neither copied into the frame nor out of it', () => {
  const data = new Uint8Array(5000).fill(7)
  const frame: PeerFrame = {
    type: 'raft',
    messages: [
      {
        group: groupId(1),
        message: {
          type: 'append',
          from: memberId(1n),
          to: memberId(2n),
          term: term(1),
          prevIndex: logIndex(0),
          prevTerm: term(0),
          commit: logIndex(0),
          entries: [{ index: logIndex(1), term: term(1), type: 'normal', data }],
        },
      },
    ],
  }
  const parts = encodePeerFrame(frame)
  assert.ok(parts.includes(data))
  const bytes = concatBytes(parts)
  const decoded = decodePeerFrame(bytes)
  assert.ok(decoded.ok && decoded.value.type === 'raft')
  const message = decoded.value.messages[0]?.message
  assert.ok(message?.type === 'append')
  assert.equal(message.entries[0]?.data.buffer, bytes.buffer)
})

test('an append with non-consecutive entries is never sent', () => {
  const message = exampleMessages.append
  assert.ok(message.type === 'append')
  const broken = { ...message, prevIndex: logIndex(3) }
  const encode = (): unknown => encodePeerFrame({ type: 'raft', messages: [{ group: groupId(1), message: broken }] })
  assert.throws(
    encode,
    (thrown) => thrown instanceof InvariantViolation && thrown.invariant === 'append-entries-consecutive',
  )
})

test('over-long failure messages are truncated, not rejected', () => {
  const frame = { ...exampleFrames.proposalRefused, message: 'ß€'.repeat(5000) } as PeerFrame
  const decoded = decodePeerFrame(joined(frame))
  assert.ok(decoded.ok && decoded.value.type === 'proposalRefused')
  assert.equal(decoded.value.message, 'ß€'.repeat(500))
})
