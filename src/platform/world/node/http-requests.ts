/** Observes the requests of the process's HTTP servers, so that the store outlives them under any framework. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

const CHANNEL = 'http.server.request.start'

type Exchange = { readonly server: Server; readonly socket: Socket; readonly response: ServerResponse }

export type HttpRequests = {
  /** Returns a check of whether the requests have finished. */
  readonly drain: () => () => boolean
  readonly close: () => void
}

export function observeHttpRequests(): HttpRequests {
  /** The newest exchange of each connection. HTTP/1.1 responds in order. */
  const newest = new Map<Socket, Exchange>()
  const onRequest = (message: unknown): void => {
    const exchange = message as Exchange
    const { socket } = exchange
    if (!newest.has(socket)) socket.once('close', () => newest.delete(socket))
    newest.set(socket, exchange)
  }
  subscribe(CHANNEL, onRequest)
  return {
    drain() {
      const earlier = new Set(newest.values())
      // A server that keeps listening may never be idle.
      const isAwaited = (exchange: Exchange): boolean => earlier.has(exchange) || !exchange.server.listening
      return () => [...newest.values()].filter(isAwaited).every(({ response }) => response.writableFinished)
    },
    close: () => void unsubscribe(CHANNEL, onRequest),
  }
}
