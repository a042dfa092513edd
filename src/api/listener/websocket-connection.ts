/**
 * Tunnels a `Connection` through a WebSocket, so that browsers get the same session, limits, deadlines and permissions
 * as any other client.
 */
import { concatBytes } from '../../platform/base/index.ts'
import { CLOSE, closeFrame, messageHeader, pongFrame, WebSocketReader } from '../../protocol/http/index.ts'
import type { Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'

/**
 * Messages up to this size are copied into one buffer with their WebSocket frame header, which is cheaper than a
 * separate packet for the header.
 */
const SMALL_BYTES = 16_384

/**
 * Wraps the WebSocket connection `outer` in a byte-stream connection, which is passed to `open`. Returns the handlers
 * for `outer`.
 */
export function tunnelOverWebSocket(
  { diagnostics }: Pick<World, 'diagnostics'>,
  outer: Connection,
  open: (inner: Connection) => ConnectionHandlers,
): ConnectionHandlers {
  let hasEnded = false
  let isFull = false
  /** The payload of a PING whose PONG waits for the socket to drain. */
  let pendingPing: Uint8Array | undefined

  const write = (bytes: Uint8Array): boolean => {
    isFull = !outer.write(bytes)
    return !isFull
  }

  const end = (code: number, reason?: string): void => {
    if (hasEnded) return
    hasEnded = true
    outer.write(closeFrame(code, reason))
    outer.close()
  }

  const sendPong = (): void => {
    if (pendingPing === undefined || isFull || hasEnded) return
    const ping = pendingPing
    pendingPing = undefined
    write(pongFrame(ping))
  }

  const inner: Connection = {
    localAddress: outer.localAddress,
    remoteAddress: outer.remoteAddress,
    tlsIdentity: outer.tlsIdentity,
    certificateProblem: (rules) => outer.certificateProblem(rules),
    write(bytes) {
      if (hasEnded) return true
      const header = messageHeader(bytes.length)
      if (bytes.length <= SMALL_BYTES) return write(concatBytes([header, bytes]))
      outer.write(header, true)
      return write(bytes)
    },
    bufferedBytes: () => outer.bufferedBytes(),
    pause: () => outer.pause(),
    resume: () => outer.resume(),
    close: () => end(CLOSE.goingAway),
    reset() {
      hasEnded = true
      outer.reset()
    },
  }
  const handlers = open(inner)
  const reader = new WebSocketReader({
    onBytes(bytes) {
      if (!hasEnded) handlers.onData(bytes)
    },
    onPing: (bytes) => void (pendingPing = bytes),
    onEnd(problem) {
      if (problem !== undefined)
        diagnostics.log('info', 'client-ended', { client: outer.remoteAddress, reason: `WebSocket: ${problem.why}` })
      end(problem?.code ?? CLOSE.normal, problem?.why)
    },
  })
  return {
    onData(bytes) {
      if (hasEnded) return
      reader.receive(bytes)
      sendPong()
    },
    onDrain() {
      isFull = false
      sendPong()
      if (!hasEnded) handlers.onDrain()
    },
    onClose(reason) {
      hasEnded = true
      handlers.onClose(reason)
    },
  }
}
