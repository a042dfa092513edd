import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, readU32 } from '../../platform/base/index.ts'
import { type Pair, pair } from './grpc.testkit.ts'
import { encodeHeaders } from './hpack-encode.ts'
import { FRAME, SETTING } from './http2-constants.ts'
import { be32, frame, settings, settingsAck } from './http2.testkit.ts'
import { SequencedMetadata } from './unary-frames.ts'

const PATH = '/a.B/C'
const NONE = new Map<string, string>()

function frameTypes(bytes: Uint8Array = new Uint8Array()): number[] {
  const types = []
  for (let at = 0; at < bytes.length; at += 9 + (readU32(bytes, at) >>> 8)) types.push(readU32(bytes, at) & 0xff)
  return types
}

function connected(...args: Parameters<typeof pair>): Pair {
  const both = pair(...args)
  both.exchange()
  return both
}

/** Returns the types of the frames of a request and of its response. */
function roundTrip({ client, server }: Pair, requestBytes: number, responseBytes: number): number[][] {
  const id = client.call(PATH, NONE, 1_000, new Uint8Array(requestBytes)) ?? assert.fail()
  const request = client.takeOutput() ?? assert.fail()
  server.receive(request, 0)
  server.respond(id, [new Uint8Array(responseBytes)])
  const response = server.takeOutput() ?? assert.fail()
  client.receive(response, 0)
  return [frameTypes(request), frameTypes(response)]
}

test('a small call is one frame each way, and a large request or response has the usual ones', () => {
  const both = connected()
  const { headers, data, call, reply } = FRAME
  assert.deepEqual(roundTrip(both, 10, 20), [[call], [reply]])
  assert.deepEqual(roundTrip(both, 10, 17_000), [[call], [headers, data, data, headers]])
  assert.deepEqual(roundTrip(both, 16_379, 0), [
    [headers, data],
    [headers, data, headers],
  ])
  assert.deepEqual(both.served.slice(0, 3), [`call 1 ${PATH} 1000`, 'message 1 10', 'half 1'])
  const sizes = Object.entries({ 1: 20, 3: 17_000, 5: 0 })
  assert.deepEqual(
    both.clientEvents,
    sizes.flatMap(([id, size]) => [`message ${id} ${size}`, `end ${id} 0  answered`]),
  )
  assert.deepEqual([both.client.openCalls, both.server.openCalls], [0, 0])
})

test('a server that does not offer the frames gets none, and cannot send one', () => {
  const { client, clientEvents } = pair()
  client.receive(concatBytes([settings([SETTING.unaryFrames, 2]), settingsAck()]), 0)
  client.takeOutput()
  client.call(PATH, NONE, 1_000, new Uint8Array(1))
  assert.deepEqual(frameTypes(client.takeOutput()), [FRAME.headers, FRAME.data])
  client.receive(frame(FRAME.reply, 0, 1, [0, 0, 0, 0, 0]), 0)
  assert.deepEqual(clientEvents, [])
})

test('each call has its own sequence number and timeout, however large', () => {
  const { client, exchange, metadata, served } = connected()
  const shared = new Map([['skein-session', 'abc']])
  for (const sequence of [1, 0, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1]) {
    const id = client.call(PATH, new SequencedMetadata(shared, sequence), 1_000, new Uint8Array()) ?? assert.fail()
    exchange()
    assert.deepEqual([...(metadata.get(id) ?? [])], [...shared, ['skein-seq', String(sequence)]])
  }
  for (const timeoutMs of [1, 7, 5_000_000_000, undefined]) {
    const id = client.call(PATH, shared, timeoutMs, new Uint8Array()) ?? assert.fail()
    exchange()
    assert.ok(served.includes(`call ${id} ${PATH} ${timeoutMs}`), served.join())
    assert.deepEqual([...(metadata.get(id) ?? [])], [...shared])
  }
})

test('both sides count the data for flow control, and enforce their limit on messages', () => {
  const windows = { connectionWindowBytes: 65_535 }
  const both = connected({}, { client: windows, server: windows })
  for (let i = 0; i < 100; i++) {
    const id = both.client.call(PATH, NONE, 1_000, new Uint8Array(9_000)) ?? assert.fail()
    if (i % 10 < 9) continue
    both.exchange()
    for (let sent = id - 18; sent <= id; sent += 2) both.server.respond(sent, [new Uint8Array(9_000)])
  }
  both.exchange()
  assert.equal(both.clientEvents.filter((event) => /^end \d+ 0 /.test(event)).length, 100, both.clientEvents.at(-1))

  const small = connected({}, { client: { maxMessageBytes: 10 }, server: { maxMessageBytes: 10 } })
  roundTrip(small, 10, 11)
  roundTrip(small, 11, 10)
  assert.deepEqual(
    small.clientEvents.map((event) => event.slice(0, 7)),
    ['end 1 8', 'end 3 8'],
  )
})

test('a reply that crosses a cancellation is dropped, and a call after GOAWAY is refused', () => {
  const { client, server, exchange, clientEvents } = connected()
  const id = client.call(PATH, NONE, 1_000, new Uint8Array()) ?? assert.fail()
  exchange()
  client.cancel(id)
  server.respond(id, [new Uint8Array(1)])
  exchange()
  assert.deepEqual([clientEvents, client.failed, server.failed, server.openCalls], [[], undefined, undefined, 0])

  server.drain()
  const [goaway, late] = [server.takeOutput() ?? assert.fail(), client.call(PATH, NONE, 1_000, new Uint8Array())]
  const request = client.takeOutput() ?? assert.fail()
  client.receive(goaway, 0)
  // The answer to the PING overtakes the call, which a real client's cannot.
  server.receive(concatBytes([client.takeOutput() ?? assert.fail(), request]), 0)
  exchange()
  assert.match(clientEvents.join(), new RegExp(`end ${late} .* not-processed`))
  assert.deepEqual([client.failed, server.failed, server.isDrained], [undefined, undefined, true])
})

for (const timeoutMs of [1_000, undefined])
  test(`late responses to thousands of cancelled calls leave the connection open: timeout ${timeoutMs}`, () => {
    const limits = { maxConcurrentCalls: 4_096 }
    const { client, server, exchange } = connected({}, { client: limits, server: limits })
    const ids = Array.from(
      { length: 3_000 },
      () => client.call(PATH, NONE, timeoutMs, new Uint8Array()) ?? assert.fail(),
    )
    exchange()
    for (const id of ids) client.cancel(id)
    for (const id of ids) server.respond(id, [new Uint8Array(1)])
    exchange()
    assert.deepEqual([client.failed, server.failed], [undefined, undefined])
  })

test('a malformed CALL closes the connection', () => {
  const block = encodeHeaders([[':method', 'POST']])
  const valid = [...be32(1), ...be32(0), ...be32(block.length), ...block]
  const tooLong = [...be32(1), ...be32(0), ...be32(2 ** 32 - 1)]
  for (const [id, payload] of [
    [1, [1, 2]],
    [1, tooLong],
    [0, valid],
    [2, valid],
  ] as const) {
    const { server, served } = connected()
    server.receive(frame(FRAME.call, 0, id, [...payload]), 0)
    assert.match(server.failed?.message ?? '', /CALL/)
    assert.deepEqual(served, [])
  }
})
