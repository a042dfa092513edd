/**
 * A closed-loop and open-loop load generator for unary gRPC calls. It writes HTTP/2 frames itself: node:http2 would take
 * more CPU time than the servers under test, and h2load sends the same message, hence the same key, in every request.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4]
const FRAME_HEADER_BYTES = 9
const GRPC_PREFIX_BYTES = 5
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
const INITIAL_WINDOW_BYTES = 65_535
/** HPACK's static entries for `:method: POST` and `:scheme: http`. */
const POST_HTTP = Buffer.from([0x83, 0x86])
/** The four fields that a connection's first request added to the dynamic table, oldest first. */
const INDEXED_FIELDS = Buffer.concat([POST_HTTP, Buffer.from([65, 64, 63, 62].map((index) => 0x80 | index))])

export type GrpcLoad = {
  readonly endpoint: string
  /** The method as `/package.Service/Method`. */
  readonly path: string
  /** Returns the next request, which is copied at once. Requests and responses must be smaller than 16 KiB. */
  readonly message: () => Uint8Array
  /** A shorter response message fails the load. So does a gRPC error, which has no message. */
  readonly minResponseBytes: number
  readonly connections: number
  readonly perConnection: number
}

export type LoadGenerator = {
  /** Keeps all calls in flight for `durationMs`, and returns the latency of each in ms. */
  readonly run: (durationMs: number) => Promise<readonly number[]>
  /**
   * Starts calls at a fixed rate, however many are in flight. A latency counts from when its call was due, so a stall
   * weighs on every call that it delays (no coordinated omission).
   */
  readonly offer: (perSecond: number, durationMs: number) => Promise<readonly number[]>
  readonly close: () => void
}

export async function openLoad(load: GrpcLoad): Promise<LoadGenerator> {
  const connections = await Promise.all(Array.from({ length: load.connections }, async () => openConnection(load)))
  const checkedCall = async ({ call }: Connection): Promise<void> => {
    const bytes = (await call(load.message())) - GRPC_PREFIX_BYTES
    if (bytes < load.minResponseBytes) throw new Error(`${load.path} at ${load.endpoint} failed`)
  }
  return {
    async offer(perSecond, durationMs) {
      const calls: Promise<number>[] = []
      const startMs = performance.now()
      for (let sent = 0; sent < (perSecond * durationMs) / 1_000; sent++) {
        const dueMs = startMs + (sent * 1_000) / perSecond
        while (performance.now() < dueMs) await pause(1)
        const call = checkedCall(connections[sent % connections.length] as Connection)
        calls.push(call.then(() => performance.now() - dueMs))
      }
      return Promise.all(calls)
    },
    async run(durationMs) {
      const latenciesMs: number[] = []
      const endMs = performance.now() + durationMs
      const loop = async (connection: Connection): Promise<void> => {
        for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
          await checkedCall(connection)
          latenciesMs.push(performance.now() - startMs)
        }
      }
      await Promise.all(connections.flatMap((one) => Array.from({ length: load.perConnection }, async () => loop(one))))
      return latenciesMs
    },
    close: () => connections.forEach(({ close }) => close()),
  }
}

/** `call` resolves with the size of the response body. */
type Connection = { readonly call: (message: Uint8Array) => Promise<number>; readonly close: () => void }
type Stream = { bytes: number; readonly resolve: (bytes: number) => void; readonly reject: (error: Error) => void }

async function openConnection({ endpoint, path }: GrpcLoad): Promise<Connection> {
  const { hostname, port } = new URL(`http://${endpoint}`)
  const socket = connect({ host: hostname, port: Number(port), noDelay: true })
  await once(socket, 'connect')
  const streams = new Map<number, Stream>()
  /** Requests that wait for the connection's flow-control window. */
  const waiting: { readonly id: number; readonly body: Buffer }[] = []
  let output = [PREFACE, frame(FRAME.settings, 0, 0, Buffer.alloc(0))]
  let input: Buffer = Buffer.alloc(0)
  let [nextId, sendWindowBytes, receivedBytes] = [1, INITIAL_WINDOW_BYTES, 0]
  let isFlushDue = false
  let failure: Error | undefined

  const flush = (): void => {
    isFlushDue = false
    for (let next = waiting[0]; next !== undefined && next.body.length <= sendWindowBytes; next = waiting[0]) {
      waiting.shift()
      sendWindowBytes -= next.body.length
      const fields = next.id === 1 ? literalFields(endpoint, path) : INDEXED_FIELDS
      output.push(frame(FRAME.headers, END_HEADERS, next.id, fields), frame(FRAME.data, END_STREAM, next.id, next.body))
    }
    if (output.length > 0) socket.write(Buffer.concat(output))
    output = []
  }
  const flushSoon = (): void => {
    if (!isFlushDue) setImmediate(flush)
    isFlushDue = true
  }
  const fail = (error: Error): void => {
    failure ??= error
    for (const { reject } of streams.values()) reject(failure)
  }
  const onFrame = (type: number, flags: number, id: number, payload: Buffer): void => {
    const stream = streams.get(id)
    if (type === FRAME.data && (receivedBytes += payload.length) > INITIAL_WINDOW_BYTES / 2) {
      const increment = Buffer.alloc(4)
      increment.writeUInt32BE(receivedBytes)
      output.push(frame(FRAME.windowUpdate, 0, 0, increment))
      receivedBytes = 0
    }
    if (stream !== undefined && (type === FRAME.data || type === FRAME.headers)) {
      if (type === FRAME.data) stream.bytes += payload.length
      if ((flags & END_STREAM) !== 0 && streams.delete(id)) stream.resolve(stream.bytes)
    } else if (type === FRAME.windowUpdate && id === 0) sendWindowBytes += payload.readUInt32BE(0)
    else if (type === FRAME.settings && (flags & ACK) === 0) output.push(frame(type, ACK, 0, Buffer.alloc(0)))
    else if (type === FRAME.ping && (flags & ACK) === 0) output.push(frame(type, ACK, 0, payload))
    else if (type === FRAME.reset) stream?.reject(new Error(`${endpoint} reset a stream`))
    else if (type === FRAME.goAway) fail(new Error(`${endpoint} sent GOAWAY: ${payload.toString('latin1', 8)}`))
  }

  socket.on('error', fail)
  socket.on('close', () => fail(new Error(`the connection to ${endpoint} closed`)))
  socket.on('data', (bytes: Buffer) => {
    input = input.length === 0 ? bytes : Buffer.concat([input, bytes])
    while (input.length >= FRAME_HEADER_BYTES) {
      const end = FRAME_HEADER_BYTES + input.readUIntBE(0, 3)
      if (input.length < end) break
      onFrame(input.readUInt8(3), input.readUInt8(4), input.readUInt32BE(5), input.subarray(FRAME_HEADER_BYTES, end))
      input = input.subarray(end)
    }
    flushSoon()
  })
  flush()
  return {
    call: (message) =>
      new Promise((resolve, reject) => {
        if (failure !== undefined) throw failure
        const body = Buffer.allocUnsafe(GRPC_PREFIX_BYTES + message.length)
        body.writeUInt8(0, 0)
        body.writeUInt32BE(message.length, 1)
        body.set(message, GRPC_PREFIX_BYTES)
        streams.set(nextId, { bytes: 0, resolve, reject })
        waiting.push({ id: nextId, body })
        nextId += 2
        flushSoon()
      }),
    close: () => void socket.destroy(),
  }
}

function frame(type: number, flags: number, id: number, payload: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length)
  bytes.writeUIntBE(payload.length, 0, 3)
  bytes.writeUInt8(type, 3)
  bytes.writeUInt8(flags, 4)
  bytes.writeUInt32BE(id, 5)
  bytes.set(payload, FRAME_HEADER_BYTES)
  return bytes
}

/** Literals with incremental indexing (RFC 7541, 6.2.1). Every string is shorter than 127 bytes. */
function literalFields(endpoint: string, path: string): Buffer {
  const fields = { ':path': path, ':authority': endpoint, 'content-type': 'application/grpc', te: 'trailers' }
  const literal = (text: string): readonly number[] => [text.length, ...Buffer.from(text)]
  const encoded = Object.entries(fields).flatMap(([name, value]) => [0x40].concat(literal(name), literal(value)))
  return Buffer.concat([POST_HTTP, Buffer.from(encoded)])
}
