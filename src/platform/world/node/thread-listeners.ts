/**
 * Routes a dial to a listener in a worker thread of this process, which then gets a `thread-connection.ts` instead of a
 * socket. That needs the exact address, and no TLS: a certificate may name the client's user.
 */
import { receiveMessageOnPort, type MessagePort } from 'node:worker_threads'
import type { Address, Connection, ConnectionHandlers } from '../index.ts'
import { adoptEnd, createConnectionEnds, type ConnectionEnd } from './thread-connection.ts'
import type { Turns } from './turns.ts'

type Announcement = { readonly address: Address; readonly isListening: boolean }
type Accept = (connection: Connection) => ConnectionHandlers

/** Offers a listener to the host thread, until the returned function is called. */
export type OfferListener = (address: Address, accept: Accept) => () => void

/** The worker's side. `port` leads to `routeToThread`. */
export function acceptFromHost(port: MessagePort, turns: Turns): OfferListener {
  const listeners = new Map<Address, Accept>()
  const announce = (announcement: Announcement): void => port.postMessage(announcement, [])
  port.on('message', (end: ConnectionEnd) => {
    const accept = listeners.get(end.address)
    if (accept === undefined || turns.stopped) end.port.close()
    else adoptEnd(end, turns, accept)
  })
  port.unref()
  return (address, accept) => {
    listeners.set(address, accept)
    announce({ address, isListening: true })
    return () => {
      listeners.delete(address)
      announce({ address, isListening: false })
    }
  }
}

/** The addresses on which each of this thread's workers listens. */
const threads = new Map<MessagePort, Set<Address>>()

/** The host's side. Call the returned function once the worker has exited. */
export function routeToThread(port: MessagePort): () => void {
  // Bun and Deno keep their sockets: this was tested only on Node.js.
  if (!('bun' in process.versions || 'deno' in process.versions)) threads.set(port, new Set())
  return () => {
    threads.delete(port)
    port.close()
  }
}

/** Undefined unless a worker listens on `address`. */
export function dialThread(address: Address): ConnectionEnd | undefined {
  for (const [port, addresses] of threads) {
    // Read here, because a listener for messages might run only after the first dial.
    for (let next = receiveMessageOnPort(port); next !== undefined; next = receiveMessageOnPort(port)) {
      const announcement = next.message as Announcement
      if (announcement.isListening) addresses.add(announcement.address)
      else addresses.delete(announcement.address)
    }
    if (!addresses.has(address)) continue
    const [own, other] = createConnectionEnds(address)
    port.postMessage(other, [other.port])
    return own
  }
  return undefined
}
