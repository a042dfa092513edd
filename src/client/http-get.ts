/**
 * Plain HTTP GETs, for instance of a server's metrics. They use the World's network, so they also work in a browser,
 * over its WebSocket.
 */
import { text } from '../platform/base/index.ts'
import { createHttpGetConnection } from '../protocol/http/index.ts'
import type { Address, Connection, Timer, TlsOptions, World } from '../platform/world/index.ts'

export type HttpTextRequest = {
  readonly address: Address
  readonly path: string
  readonly tls?: TlsOptions | undefined
  readonly timeoutMs: number
  readonly maxBytes: number
}
type HttpWorld = Pick<World, 'network' | 'clock'>

/** Sends a GET and resolves with the response body, or undefined on a timeout or any status but 200. */
export function httpGetText(world: HttpWorld, request: HttpTextRequest): Promise<string | undefined> {
  return openConnection(world, request, { silenceLimitMs: request.timeoutMs, idleMs: 0 }).get(request)
}

type ConnectionTimeouts = {
  /** A server that does not accept the connection, or leaves requests unanswered, for this long is dialled again. */
  readonly silenceLimitMs: number
  /** How long a connection without requests stays open. */
  readonly idleMs: number
}

/** Returns an `httpGetText` that sends all requests to a server over one connection. */
export function createHttpReader(
  world: HttpWorld,
  timeouts: ConnectionTimeouts,
): (request: HttpTextRequest) => Promise<string | undefined> {
  const connections = new Map<Address, HttpConnection>()
  return (request) => {
    for (const [address, link] of connections) if (!link.isUsable()) connections.delete(address)
    const link = connections.get(request.address) ?? openConnection(world, request, timeouts)
    connections.set(request.address, link)
    return link.get(request)
  }
}

interface HttpConnection {
  get(request: HttpTextRequest): Promise<string | undefined>
  isUsable(): boolean
}

function openConnection(
  { network, clock }: HttpWorld,
  { address, tls }: HttpTextRequest,
  timeouts: ConnectionTimeouts,
): HttpConnection {
  const http = createHttpGetConnection({ authority: address, scheme: tls === undefined ? 'http' : 'https' })
  let connection: Connection | undefined
  let isClosed = false
  let pending = 0
  let idle: Timer | undefined
  /** When the oldest request was made after which the server has sent nothing. */
  let silentSinceMs: number | undefined

  const flush = (): void => {
    if (connection === undefined || isClosed) return
    for (let bytes = http.takeOutput(); bytes !== undefined; bytes = http.takeOutput()) connection.write(bytes)
  }
  const onClose = (): void => {
    isClosed = true
    idle?.cancel()
    http.closed()
  }
  const close = (closeMode: 'close' | 'reset'): void => {
    if (!isClosed) connection?.[closeMode]()
    onClose()
  }
  network.dial(address, { timeoutMs: timeouts.silenceLimitMs, ...(tls !== undefined && { tls }) }, (dialled) => {
    if (!dialled.ok) onClose()
    if (!dialled.ok || isClosed) return undefined
    connection = dialled.value
    flush()
    return {
      onData(bytes) {
        silentSinceMs = undefined
        http.receive(bytes, clock.monotonicMs())
        flush()
      },
      onDrain: () => undefined,
      onClose,
    }
  })

  const get: HttpConnection['get'] = ({ path, maxBytes, timeoutMs }) =>
    new Promise((resolve) => {
      pending++
      idle?.cancel()
      silentSinceMs ??= clock.monotonicMs()
      const end = (body: string | undefined): void => {
        timer.cancel()
        resolve(body)
        if (--pending > 0 || isClosed) return
        if (timeouts.idleMs === 0 || !http.isUsable()) close(body === undefined ? 'reset' : 'close')
        else idle = clock.setTimer(timeouts.idleMs, () => close('close'))
        idle?.unref?.()
      }
      const timer = clock.setTimer(timeoutMs, () => {
        cancel()
        flush()
        end(undefined)
        if (clock.monotonicMs() - (silentSinceMs ?? Infinity) >= timeouts.silenceLimitMs) close('reset')
      })
      const cancel = http.get({ path, maxBytes }, (response) => end(response.ok ? text(response.value) : undefined))
      flush()
    })
  return { get, isUsable: () => http.isUsable() }
}
