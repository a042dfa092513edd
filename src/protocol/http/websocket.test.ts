/** RFC 6455: its examples, required rejections, and random frames split at any offset. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { concatBytes, toHex, utf8 } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { acceptWebSocket, closeFrame, messageHeader, pongFrame, WebSocketReader, type HttpReply } from './index.ts'
import { clientFrame, serverFrames, upgradeFields } from './websocket.testkit.ts'

const RUNS = Number(process.env['SKEIN_SEEDS'] ?? 300)

/** Feeds the pieces to a reader, and returns the payload and the ping and close events. */
function read(...pieces: readonly Uint8Array[]): { readonly bytes: string; readonly events: readonly string[] } {
  const events: string[] = []
  let bytes = ''
  const reader = new WebSocketReader({
    onBytes: (part) => void (bytes += toHex(part)),
    onPing: (part) => void events.push(`ping ${toHex(part)}`),
    onEnd: (problem) => void events.push(problem === undefined ? 'end' : `${problem.code} ${problem.why}`),
  })
  for (const piece of pieces) reader.receive(piece.slice())
  return { bytes, events }
}

const ask = (fields: Readonly<Record<string, string>> = {}): HttpReply =>
  acceptWebSocket({ method: 'GET', path: '/', fields: new Map(Object.entries({ ...upgradeFields('a:1'), ...fields })) })

test('the upgrade response matches the RFC’s example', () => {
  const { status, fields } = ask()
  assert.equal(status, 101)
  assert.equal(new Map(fields).get('sec-websocket-accept'), 's3pPLMBiTxaQ9kYGzzhZRbK+xOo=')
})

test('invalid upgrade requests are rejected', () => {
  assert.equal(ask({ upgrade: 'h2c' }).status, 426)
  assert.equal(ask({ connection: 'keep-alive' }).status, 426)
  assert.equal(ask({ 'sec-websocket-version': '8' }).status, 426)
  for (const key of ['', 'short', 'dGhlIHNhbXBsZSBub25jZR==', `${'A'.repeat(40)}==`])
    assert.equal(ask({ 'sec-websocket-key': key }).status, 400, key)
})

test('message payloads are delivered however they are fragmented', () => {
  const parts = concatBytes([
    clientFrame(2, utf8('He'), 0),
    clientFrame(9, utf8('there?')),
    clientFrame(0, utf8('ll'), 0),
    clientFrame(0, utf8('')),
    clientFrame(2, utf8('o')),
    clientFrame(10, utf8('unasked')),
  ])
  assert.deepEqual(read(parts), { bytes: toHex(utf8('Hello')), events: [`ping ${toHex(utf8('there?'))}`] })
  const large = new Uint8Array(70_000).fill(7)
  assert.equal(read(clientFrame(2, large)).bytes, toHex(large))
})

test('a message in 100,000 parts needs no memory', () => {
  const part = clientFrame(0, utf8('x'), 0)
  const all = concatBytes([clientFrame(2, utf8('x'), 0), ...Array.from({ length: 100_000 }, () => part)])
  assert.equal(read(all).bytes.length, 2 * 100_001)
})

test('protocol violations close the WebSocket with the RFC’s code', () => {
  const unmasked = Uint8Array.of(0x82, 1, 65)
  const huge = Uint8Array.of(0x82, 0xff, 0x80, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4)
  const cases = [
    [unmasked, /^1002 its frames have no mask/],
    [huge, /^1009 .* more than 67108864 bytes/],
    [clientFrame(1, utf8('text')), /^1003 /],
    [clientFrame(3, utf8('')), /^1002 .*unknown/],
    [clientFrame(11, utf8('')), /^1002 .*unknown/],
    [clientFrame(2, utf8('compressed'), 0xc0), /^1002 .*extension/],
    [clientFrame(9, new Uint8Array(126)), /^1002 .*control frame/],
    [clientFrame(9, utf8('part'), 0), /^1002 .*control frame/],
    [clientFrame(0, utf8('of nothing')), /^1002 .*out of order/],
    [concatBytes([clientFrame(2, utf8('a'), 0), clientFrame(2, utf8('b'))]), /^1002 .*out of order/],
    [Uint8Array.of(0x82, 0xfe, 0, 5, 1, 2, 3, 4), /^1002 .*length/],
  ] as const
  for (const [bytes, expected] of cases) {
    // What follows the end is ignored.
    const { events } = read(bytes, clientFrame(9, utf8('')))
    assert.equal(events.length, 1, toHex(bytes))
    assert.match(events[0] ?? '', expected)
  }
  assert.deepEqual(read(clientFrame(8, Uint8Array.of(3, 232)), clientFrame(2, utf8('late'))).events, ['end'])
})

test('frames to clients have no mask, and the shortest length', () => {
  for (const length of [0, 125, 126, 65_535, 65_536]) {
    const payload = new Uint8Array(length).fill(5)
    const { frames, rest } = serverFrames(concatBytes([messageHeader(length), payload]))
    assert.equal(rest.length, 0)
    assert.deepEqual(frames, [{ opcode: 2, payload }])
    assert.equal(messageHeader(length).length, length < 126 ? 2 : length < 65_536 ? 4 : 10)
  }
  assert.deepEqual(serverFrames(pongFrame(utf8('here'))).frames, [{ opcode: 10, payload: utf8('here') }])
  const [last] = serverFrames(closeFrame(1002, 'why '.repeat(100))).frames
  assert.equal(last?.payload.length, 125)
  assert.deepEqual(last?.payload.subarray(0, 6), Uint8Array.of(3, 234, ...utf8('why ')))
})

const anyFrame = fc
  .tuple(
    fc.constantFrom(0, 0, 2, 2, 2, 1, 8, 9, 10, 3),
    fc.uint8Array({ maxLength: 300 }),
    fc.constantFrom(0x80, 0x80, 0, 0xc0),
  )
  .map(([opcode, payload, first]) => clientFrame(opcode, payload, first))
const anyBytes = fc.oneof(
  { weight: 4, arbitrary: fc.array(anyFrame, { maxLength: 20 }).map((frames) => concatBytes(frames)) },
  { weight: 1, arbitrary: fc.uint8Array({ maxLength: 100 }) },
)

test('arbitrary frames and bytes, split anywhere', () => {
  fc.assert(
    fc.property(anyBytes, fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 9 }), (bytes, sizes) => {
      const pieces: Uint8Array[] = []
      for (let at = 0, i = 0; at < bytes.length; i++) {
        const size = sizes[i % sizes.length] as number
        pieces.push(bytes.slice(at, at + size))
        at += size
      }
      assert.deepEqual(read(...pieces), read(bytes))
    }),
    { seed: SEED, numRuns: RUNS },
  )
})
