/** Misbehaving clients: raw sockets, and gRPC callers that request much and read nothing. */
import { connect, type Socket } from 'node:net'
import { createGrpcClient } from '../../src/protocol/http/index.ts'

/** The flow-control window, large enough for the server to send everything at once. */
const HUGE = 1 << 30
const LIMITS = {
  maxMessageBytes: HUGE,
  maxConcurrentCalls: 100_000,
  maxHeaderListBytes: 65_536,
  callWindowBytes: HUGE,
  connectionWindowBytes: HUGE,
  maxOutputBytes: HUGE,
} as const

/** Returns a connected socket that ignores errors and allows half-open connections. */
export function dial(endpoint: string): Promise<Socket> {
  const [host, port] = endpoint.split(':')
  return new Promise((resolve, reject) => {
    const socket = connect({ host: host as string, port: Number(port), allowHalfOpen: true })
    socket.once('error', reject)
    socket.once('connect', () => {
      socket.off('error', reject)
      socket.on('error', () => {})
      resolve(socket)
    })
  })
}

/** Resolves when the server closes the connection. */
export function ended(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    if (socket.destroyed || socket.readableEnded) return resolve()
    socket.once('close', () => resolve())
    socket.once('end', () => {
      socket.destroy()
      resolve()
    })
    socket.resume()
  })
}

export type RawGrpcCaller = {
  readonly socket: Socket
  /** Makes a unary call. Responses are read only if `isRead` is true. */
  call(path: string, message: Uint8Array): void
  /** How many messages were read. */
  readonly messages: number
}

/** A valid HTTP/2 gRPC client that, unless `isRead` is true, never reads from its socket. */
export async function rawGrpcCaller(endpoint: string, isRead: boolean): Promise<RawGrpcCaller> {
  const socket = await dial(endpoint)
  let messages = 0
  const machine = createGrpcClient(LIMITS, {
    onMessage: () => void messages++,
    onEnd() {},
    onWritable() {},
    onClosing() {},
  })
  const flush = (): void => {
    for (let out = machine.takeOutput(); out !== undefined; out = machine.takeOutput()) socket.write(out)
  }
  if (isRead)
    socket.on('data', (bytes: Uint8Array) => {
      machine.receive(bytes, performance.now())
      flush()
    })
  else socket.pause()
  flush()
  return {
    socket,
    call(path, message) {
      const id = machine.open(path, new Map(), undefined)
      if (id === undefined) return
      machine.sendMessage(id, message, true)
      flush()
    },
    get messages() {
      return messages
    },
  }
}
