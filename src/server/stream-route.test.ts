/** Backpressure on routed streams, which must be lifted when a server rejects the stream. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../platform/base/index.ts'
import type { OpenStream } from '../client/rpc/index.ts'
import { createSimulation, type Simulation } from '../lab/index.ts'
import type { StreamCall, StreamHandlers } from '../api/listener/index.ts'
import { routeStream, type ForwardCallbacks, type StreamTarget } from './stream-route.ts'

type Passed = { readonly ends: ForwardCallbacks; readonly sent: Uint8Array[] }

type Started = {
  isPaused: boolean
  readonly passed: readonly Passed[]
  readonly simulation: Simulation
  readonly handlers: StreamHandlers
}

/** Starts a stream that is routed to `places` in turn. `hasRoom` tells whether the upstream is writable. */
function start(places: StreamTarget[], hasRoom: () => boolean): Started {
  const simulation = createSimulation({ seed: 1 })
  const passed: Passed[] = []
  const state = { isPaused: false, passed, simulation }
  const call: StreamCall = {
    metadata: new Map(),
    commonName: undefined,
    deadlineMs: 1_000,
    cancelled: false,
    send: () => true,
    sendParts: () => true,
    finish: ({ message }) => assert.fail(message),
    pause: () => void (state.isPaused = true),
    resume: () => void (state.isPaused = false),
  }
  const { world } = simulation.process('server')
  const handlers: StreamHandlers = routeStream({
    world,
    call,
    untilMs: 1_000,
    openStreams: new Set(),
    resolve: (decided) => decided(places.shift() ?? { type: 'refused', why: failure('internal', 'no place is left') }),
    rank: (servers) => servers,
    forwardTo(_server, opened, ends) {
      const sent: Uint8Array[] = []
      passed.push({ ends, sent })
      const send = (message: Uint8Array): boolean => sent.push(message) > 0 && hasRoom()
      const stream: OpenStream = { send, halfClose() {}, pause() {}, resume() {}, cancel() {} }
      opened(stream)
      return () => {}
    },
    unreachableError: () => failure('no-leader', 'nobody'),
  })
  return Object.assign(state, { handlers })
}

const ELSEWHERE: StreamTarget = { type: 'elsewhere', servers: ['S2:2379'] }

test('the client is paused while the upstream is full or has not responded', () => {
  let hasRoom = true
  const stream = start([ELSEWHERE], () => hasRoom)
  stream.simulation.run({ untilMs: 10 })
  const [first] = stream.passed
  stream.handlers.onMessage(new Uint8Array(300_000))
  assert.equal(stream.isPaused, true, 'nobody has answered, and the message is kept until then')
  first?.ends.onMessage(new Uint8Array(1))
  assert.equal(stream.isPaused, false)
  hasRoom = false
  stream.handlers.onMessage(new Uint8Array(1))
  assert.equal(stream.isPaused, true)
  first?.ends.onWritable()
  assert.equal(stream.isPaused, false)
  assert.equal(first?.sent.length, 2)
})

test('a stream rejected by a full upstream continues on the local replica with every message', () => {
  const heard: Uint8Array[] = []
  const handlers: StreamHandlers = {
    onMessage: (message) => void heard.push(message),
    onHalfClose() {},
    onWritable() {},
    onCancel() {},
  }
  const stream = start([ELSEWHERE, { type: 'here', serve: () => handlers }], () => false)
  stream.simulation.run({ untilMs: 10 })
  stream.handlers.onMessage(Uint8Array.of(1))
  assert.equal(stream.isPaused, true)
  stream.passed[0]?.ends.onElsewhere()
  stream.simulation.run({ untilMs: 100 })
  assert.equal(stream.isPaused, false)
  stream.handlers.onMessage(Uint8Array.of(2))
  assert.deepEqual(heard, [Uint8Array.of(1), Uint8Array.of(2)])
})
