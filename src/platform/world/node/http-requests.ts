/**
 * Observes the requests of the process's HTTP servers, so that the store outlives them under any framework.
 *
 * `server.close()` waits for every connection that was busy or still unused, and a browser keeps reusing those. So a
 * drain also closes them, once they have no request.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { time } from './time.ts'

export const REQUEST_CHANNEL = 'http.server.request.start'
const SWEEP_MS = 100
/** Time for a request that is on its way, and for an event stream to end by itself. */
const LINGER_SWEEPS = 5

export type Exchange = {
  readonly server: Server
  readonly socket: Socket
  readonly request: IncomingMessage
  readonly response: ServerResponse
}

async function endOf({ response, socket }: Exchange): Promise<void> {
  return new Promise((resolve) => {
    response.once('finish', resolve)
    socket.once('close', resolve)
  })
}

export class HttpRequests {
  /** The newest exchange of each connection. HTTP/1.1 responds in order. */
  readonly #newest = new Map<Socket, Exchange>()
  readonly #servers = new Set<Server>()
  /** The exchanges from before the drain. */
  #earlier: ReadonlySet<Exchange> = new Set()
  #sweeper: NodeJS.Timeout | undefined

  readonly #onRequest = (message: unknown): void => {
    const exchange = message as Exchange
    const { socket, server, response } = exchange
    if (!this.#newest.has(socket)) socket.once('close', () => this.#newest.delete(socket))
    if (!this.#servers.has(server)) server.once('close', () => this.#servers.delete(server))
    this.#newest.set(socket, exchange)
    this.#servers.add(server)
    if (this.#sweeper !== undefined) response.shouldKeepAlive = false
  }

  constructor() {
    subscribe(REQUEST_CHANNEL, this.#onRequest)
  }

  drain(): void {
    this.#earlier = new Set(this.#unfinished())
    for (const { response } of this.#earlier) response.shouldKeepAlive = false
    let sweeps = 0
    this.#sweeper = time().setInterval(() => {
      if (++sweeps >= LINGER_SWEEPS) this.#sweep()
    }, SWEEP_MS)
    this.#sweeper.unref()
  }

  /** A server that keeps listening may never be idle, so only its earlier requests count. */
  async finished(): Promise<void> {
    const awaited = this.#unfinished().filter((exchange) => this.#earlier.has(exchange) || !exchange.server.listening)
    if (awaited.length === 0) return undefined
    await Promise.all(awaited.map(endOf))
    return this.finished()
  }

  /** After a drain, this ends the requests that have outlasted it, so that their framework exits. */
  close(): void {
    unsubscribe(REQUEST_CHANNEL, this.#onRequest)
    if (this.#sweeper === undefined) return
    time().clearInterval(this.#sweeper)
    this.#disconnectExcept(new Set())
  }

  #unfinished(): readonly Exchange[] {
    return [...this.#newest.values()].filter(({ response, socket }) => !response.writableFinished && !socket.destroyed)
  }

  #sweep(): void {
    const unfinished = this.#unfinished()
    // An EventSource reconnects by itself.
    for (const { request, socket } of unfinished)
      if (request.method === 'GET' && request.headers.accept === 'text/event-stream') socket.destroy()
    this.#disconnectExcept(new Set(unfinished.map(({ server }) => server)))
  }

  #disconnectExcept(busy: ReadonlySet<Server>): void {
    // An HTTP/2 server that also accepts HTTP/1.1 lacks the method.
    for (const server of this.#servers) if (!server.listening && !busy.has(server)) server.closeAllConnections?.()
  }
}
