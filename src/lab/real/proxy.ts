/**
 * A fault-injecting TCP proxy on loopback. Like TCP, it never alters bytes and loses them only on a reset.
 *
 * Guarantees: (1) an effect applies at once to open and new connections; (2) held data flows when the effect is
 * removed; (3) it buffers at most `MAX_HELD_BYTES` per connection and direction, then applies backpressure.
 */
import { createServer, connect, type Server, type Socket } from 'node:net'

export type Direction = 'up' | 'down'
/**
 * A network fault that the proxy applies. `up` is from the dialler to the listener. A `cut` without a direction blocks
 * both.
 */
export type Effect =
  | { readonly type: 'cut'; readonly direction?: Direction }
  | { readonly type: 'delay'; readonly ms: number }
  | { readonly type: 'throttle'; readonly bytesPerSecond: number }

export interface Proxy {
  readonly port: number
  /** Replaces the network fault that the proxy applies. Undefined removes it. */
  set(effect: Effect | undefined): void
  /** Resets every open connection. */
  reset(): void
  close(): Promise<void>
}

const MAX_HELD_BYTES = 256 * 1024
const THROTTLE_SLICE_MS = 20

/**
 * Starts a TCP proxy on `port`, or on any free port if that is 0. It forwards each connection to port `target` on
 * 127.0.0.1.
 */
export async function openProxy(target: number, port = 0): Promise<Proxy> {
  let effect: Effect | undefined
  const pipes = new Set<Pipe>()
  const sockets = new Set<Socket>()
  const server: Server = createServer({ allowHalfOpen: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: target, allowHalfOpen: true })
    const both: readonly Socket[] = [near, far]
    const up = createPipe(near, far, 'up')
    const down = createPipe(far, near, 'down')
    for (const socket of both) {
      socket.setNoDelay(true)
      sockets.add(socket)
      // If one side breaks, the other is broken as well, so that no connection stays half open.
      socket.on('error', () => undefined)
      socket.on('close', (hadError) => {
        sockets.delete(socket)
        const other = socket === near ? far : near
        if (hadError) resetSocket(other)
        else if (socket.errored !== null || !socket.readableEnded) other.destroy()
        pipes.delete(up)
        pipes.delete(down)
        up.end()
        down.end()
      })
    }
    for (const pipe of [up, down]) {
      pipes.add(pipe)
      pipe.set(effect)
    }
  })
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, '127.0.0.1', resolve)
  })
  const reset = (): void => {
    for (const socket of sockets) resetSocket(socket)
  }
  return {
    port: (server.address() as { port: number }).port,
    set(next) {
      effect = next
      for (const pipe of pipes) pipe.set(next)
    },
    reset,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        for (const socket of sockets) socket.destroy()
      }),
  }
}

/** Resets a socket, or destroys it if data or a FIN is pending, because Node.js would then leak the handle. */
function resetSocket(socket: Socket): void {
  if (socket.connecting || socket.writableEnded || socket.writableLength > 0) socket.destroy()
  else socket.resetAndDestroy()
}

type Pipe = { set(effect: Effect | undefined): void; end(): void }
type Held = { readonly bytes: Buffer | 'end'; readonly dueMs: number }

function createPipe(from: Socket, to: Socket, direction: Direction): Pipe {
  let effect: Effect | undefined
  let held: Held[] = []
  let heldBytes = 0
  let timer: NodeJS.Timeout | undefined
  let lastSentMs = 0
  let isOver = false

  const flow = (): void => {
    clearTimeout(timer)
    timer = undefined
    if (isOver) return
    if (effect?.type === 'cut' && (effect.direction ?? direction) === direction) return
    let allowance =
      effect?.type === 'throttle' ? (effect.bytesPerSecond * THROTTLE_SLICE_MS) / 1_000 : Number.POSITIVE_INFINITY
    const now = performance.now()
    if (effect?.type === 'throttle' && now - lastSentMs < THROTTLE_SLICE_MS) allowance = 0
    for (let next = held[0]; next !== undefined && allowance > 0; next = held[0]) {
      if (effect?.type === 'delay' && next.dueMs > now) break
      if (to.writableNeedDrain) break
      held.shift()
      if (next.bytes === 'end') {
        to.end()
        continue
      }
      const part = next.bytes.subarray(0, Math.max(1, Math.min(next.bytes.length, allowance)))
      if (part.length < next.bytes.length) held.unshift({ bytes: next.bytes.subarray(part.length), dueMs: next.dueMs })
      heldBytes -= part.length
      allowance -= part.length
      lastSentMs = now
      to.write(part)
    }
    if (heldBytes < MAX_HELD_BYTES && from.isPaused()) from.resume()
    const [first] = held
    if (first === undefined || to.writableNeedDrain) return
    timer = setTimeout(flow, effect?.type === 'delay' ? Math.max(1, first.dueMs - now) : THROTTLE_SLICE_MS)
  }
  const take = (bytes: Buffer | 'end'): void => {
    held.push({ bytes, dueMs: performance.now() + (effect?.type === 'delay' ? effect.ms : 0) })
    if (bytes !== 'end') heldBytes += bytes.length
    if (heldBytes >= MAX_HELD_BYTES) from.pause()
    if (timer === undefined) flow()
  }
  from.on('data', take)
  from.on('end', () => take('end'))
  to.on('drain', flow)
  return {
    set(next) {
      effect = next
      flow()
    },
    end() {
      isOver = true
      clearTimeout(timer)
      held = []
    },
  }
}
