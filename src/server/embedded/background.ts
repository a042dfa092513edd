/** Worlds whose idle handles do not keep the process alive. `Skein.open` holds the event loop itself, when it must. */
import { socketPathOf } from '../../platform/world/index.ts'
import type { Address, Clock, Connection, ConnectionHandlers, Network, World } from '../../platform/world/index.ts'

/** A TCP connection has opened or closed. Both of its ends report the address of the side that has dialled. */
export type ConnectionChange = {
  readonly side: 'accepted' | 'dialled'
  readonly from: Address
  readonly isOpen: boolean
}
export type OnConnection = (change: ConnectionChange) => void

export function inBackground<W extends World>(world: W): W {
  const setTimer: Clock['setTimer'] = (delayMs, callback) => {
    const timer = world.clock.setTimer(delayMs, callback)
    timer.unref?.()
    return timer
  }
  return { ...world, clock: { ...world.clock, setTimer }, network: unreferenced(world.network) }
}

export function unreferenced(network: Network): Network {
  return {
    listen: (address, options, accept, done) =>
      network.listen(
        address,
        options,
        (connection) => {
          connection.unref?.()
          return accept(connection)
        },
        (listening) => {
          if (listening.ok) listening.value.unref?.()
          done(listening)
        },
      ),
    dial: (address, options, opened) =>
      network.dial(address, options, (dialled) => {
        if (dialled.ok) dialled.value.unref?.()
        return opened(dialled)
      }),
  }
}

/** Leaves out Unix sockets and connections between threads. */
export function observed(network: Network, onConnection: OnConnection): Network {
  const observe = (
    side: ConnectionChange['side'],
    connection: Connection,
    handlers: ConnectionHandlers,
  ): ConnectionHandlers => {
    if (connection.localAddress === connection.remoteAddress) return handlers
    const from = side === 'accepted' ? connection.remoteAddress : connection.localAddress
    onConnection({ side, from, isOpen: true })
    return {
      onData: (bytes) => handlers.onData(bytes),
      onDrain: () => handlers.onDrain(),
      onClose(reason) {
        onConnection({ side, from, isOpen: false })
        handlers.onClose(reason)
      },
    }
  }
  return {
    listen(address, options, accept, done) {
      const observing: typeof accept = (connection) => observe('accepted', connection, accept(connection))
      network.listen(address, options, socketPathOf(address) === undefined ? observing : accept, done)
    },
    dial: (address, options, opened) =>
      network.dial(address, options, (dialled) => {
        const handlers = opened(dialled)
        return dialled.ok && handlers !== undefined ? observe('dialled', dialled.value, handlers) : handlers
      }),
  }
}

/** Counts the connections to a server's port from other processes. */
export class ConnectedClients {
  readonly #open = { accepted: new Set<Address>(), dialled: new Set<Address>() }

  get hasAny(): boolean {
    for (const from of this.#open.accepted) if (!this.#open.dialled.has(from)) return true
    return false
  }

  update({ side, from, isOpen }: ConnectionChange): void {
    if (isOpen) this.#open[side].add(from)
    else this.#open[side].delete(from)
  }

  /** A server that stops or fails does not report the end of its connections. */
  onServerEnded(): void {
    this.#open.accepted.clear()
  }
}
