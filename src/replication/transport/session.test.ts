import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation, type Simulation } from '../../lab/index.ts'
import type { Connection, World } from '../../platform/world/index.ts'
import { createFrameReader, createRecordWriter, RECORD_HEAD_BYTES } from './framing.ts'
import { createTagger } from './secrets.ts'
import {
  createSession,
  endSession,
  flush,
  type LinkSession,
  pause,
  queuedBytes,
  sendOn,
  SILENCE_MS,
  tick,
  TICK_MS,
} from './session.ts'
import type { SendOptions } from './types.ts'

const KEY = new Uint8Array(32)

/** A session over a connection that keeps what is written. The test sets the time. */
function rig(
  writable: () => boolean = () => true,
  maxQueuedBytes = 300,
): {
  session: LinkSession
  written: Uint8Array[]
  told: string[]
  buffered: { bytes: number }
  authenticate: World['authenticate']
  simulation: Simulation
} {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('s')
  const written: Uint8Array[] = []
  const told: string[] = []
  const buffered = { bytes: 0 }
  const connection = {
    localAddress: 's:1',
    remoteAddress: 'r:1',
    tlsIdentity: undefined,
    certificateProblem: () => undefined,
    bufferedBytes: () => buffered.bytes,
    write(bytes: Uint8Array) {
      written.push(bytes)
      return writable()
    },
    pause: () => void told.push('paused'),
    resume: () => void told.push('resumed'),
    close: () => void told.push('closed'),
    reset: () => void told.push('reset'),
  }
  const session = createSession(
    world,
    connection satisfies Connection,
    { id: new Uint8Array(16), sendKey: KEY, receiveKey: KEY, rest: new Uint8Array(0) },
    { maxFrameBytes: 1000, maxQueuedBytes },
    {
      onFrame: (frame) => void told.push(`frame ${frame.length}`),
      onDrain: () => void told.push('drain'),
      onWritable: () => void told.push('writable'),
      onEnd: (reason) => void told.push(`end: ${reason?.message}`),
    },
  )
  return { session, written, told, buffered, authenticate: world.authenticate, simulation }
}

test('an idle session sends heartbeats, and closes when the peer is silent', () => {
  const { session, written, told } = rig()
  let nowMs = 0
  for (; nowMs <= SILENCE_MS; nowMs += TICK_MS) tick(session, nowMs, 0)
  // The clock of this test stands still, so every tick after the first ones finds that nothing was sent.
  assert.ok(written.length > 3)
  assert.ok(written.every(({ length }) => length === RECORD_HEAD_BYTES))
  assert.deepEqual(told, [])
  tick(session, nowMs, 0)
  assert.deepEqual(told, ['reset', 'end: r:1 has been silent for 3250 ms'])
  tick(session, nowMs + 10_000, 0)
  session.handlers.onClose(undefined)
  assert.equal(told.length, 2)
})

/** Delivers a large record in one piece per tick. Returns what happened to the session. */
function trickle(pieceBytes: number): readonly string[] {
  const { session, told, authenticate, simulation } = rig()
  const record = createRecordWriter(createTagger(KEY, authenticate)).frames([[new Uint8Array(60_000)]])
  for (let at = 0; simulation.nowMs < 3 * SILENCE_MS; at += pieceBytes) {
    simulation.run({ untilMs: simulation.nowMs + TICK_MS })
    session.handlers.onData(record.subarray(at, at + pieceBytes))
    tick(session, session.world.clock.monotonicMs(), 0)
  }
  return told
}

test('heartbeats that trickle into a truncated record do not keep a session open', () => {
  assert.deepEqual(trickle(RECORD_HEAD_BYTES), ['reset', 'end: r:1 has been silent for 3250 ms'])
})

test('a large record on a slow link keeps a session open', () => assert.deepEqual(trickle(1_000), []))

test('a stall of the local process does not count as peer silence', () => {
  const { session, told } = rig()
  tick(session, TICK_MS, 0)
  tick(session, 60_000, 60_000 - 3 * TICK_MS)
  assert.deepEqual(told, [])
  tick(session, 60_000 + SILENCE_MS + TICK_MS, 0)
  assert.equal(told.length, 2)
})

test('a paused session does not time out', () => {
  const { session, told } = rig()
  pause(session)
  tick(session, 60_000, 0)
  tick(session, 120_000, 0)
  assert.deepEqual(told, ['paused'])
})

test('no heartbeats are sent under backpressure', () => {
  const { session, written } = rig(() => false)
  sendOn(session, [new Uint8Array(10)])
  flush(session)
  assert.equal(written.length, 1)
  tick(session, 2000, 0)
  assert.equal(written.length, 1)
  session.handlers.onDrain()
  tick(session, 2250, 0)
  assert.equal(written.length, 2)
})

test('full is followed by onDrain, at the flush or when the socket drains', () => {
  let writable = true
  const { session, told, buffered } = rig(() => writable)
  assert.equal(sendOn(session, [new Uint8Array(400)]), 'sent')
  assert.equal(sendOn(session, [new Uint8Array(1)]), 'full')
  flush(session)
  assert.deepEqual(told, ['drain'])
  // The event comes only once.
  session.handlers.onDrain()
  assert.deepEqual(told, ['drain'])

  writable = false
  assert.equal(sendOn(session, [new Uint8Array(200)]), 'sent')
  buffered.bytes = 250
  flush(session)
  assert.equal(sendOn(session, [new Uint8Array(100)]), 'full')
  flush(session)
  assert.deepEqual(told, ['drain'])
  buffered.bytes = 0
  session.handlers.onDrain()
  assert.deepEqual(told, ['drain', 'drain'])
  assert.equal(sendOn(session, [new Uint8Array(300)]), 'sent')
})

test('one turn writes a bounded amount; the rest waits for the next, in order', () => {
  const { session, written, authenticate } = rig(() => true, 10_000_000)
  for (let i = 0; i < 10; i++) sendOn(session, [new Uint8Array(250_000).fill(i)])
  assert.equal(flush(session), true)
  assert.ok(session.sentBytes < 1_300_000, `${session.sentBytes}`)
  assert.equal(flush(session), false)
  assert.deepEqual(firstBytesOf(written, authenticate), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
})

function firstBytesOf(written: readonly Uint8Array[], authenticate: World['authenticate']): (number | undefined)[] {
  const reader = createFrameReader(createTagger(KEY, authenticate), 1_000_000)
  const first: (number | undefined)[] = []
  for (const bytes of written) {
    reader.push(bytes)
    for (let frame = reader.next(); frame !== undefined; frame = reader.next()) first.push(frame[0])
  }
  return first
}

test('urgent frames overtake a full backlog, and a queued frame is not retransmitted', () => {
  let writable = false
  const { session, written, told, authenticate } = rig(() => writable, 650_000)
  const send = (mark: number, sizeBytes: number, options?: SendOptions): string =>
    sendOn(session, [new Uint8Array(sizeBytes).fill(mark)], options)
  for (const mark of [1, 2, 3]) send(mark, 200_000, { id: `frame ${mark}` })
  send(4, 1, { isUrgent: true })
  assert.equal(flush(session), false)
  assert.deepEqual(firstBytesOf(written, authenticate), [4, 1])

  // The second frame is still queued, and the first is not.
  send(5, 200_000, { id: 'frame 2' })
  send(6, 250_000, { id: 'frame 1' })
  assert.deepEqual([send(7, 1), send(8, 1, { isUrgent: true })], ['full', 'sent'])
  flush(session)
  assert.deepEqual(firstBytesOf(written, authenticate), [4, 1, 8])

  writable = true
  session.handlers.onDrain()
  assert.deepEqual(told, ['writable'])
  flush(session)
  assert.deepEqual(firstBytesOf(written, authenticate), [4, 1, 8, 2, 3, 6])
  assert.deepEqual(told, ['writable', 'drain'])
})

test('endSession does not call onEnd; close flushes the queue and reset does not', () => {
  for (const how of ['close', 'reset'] as const) {
    const { session, written, told } = rig()
    sendOn(session, [new Uint8Array(10)])
    endSession(session, how)
    endSession(session, 'reset')
    assert.equal(written.length, how === 'close' ? 1 : 0)
    assert.deepEqual(told, [how === 'close' ? 'closed' : 'reset'])
    session.handlers.onClose(undefined)
    session.handlers.onData(new Uint8Array(20))
    assert.equal(told.length, 1)
    assert.equal(queuedBytes(session), 0)
  }
})
