/**
 * Records the messages between simulated processes by wrapping their `World.network`. The run's trace is unaffected.
 */
import { createPassiveDecoder } from '../../replication/transport/index.ts'
import type { Connection, ConnectionHandlers, Network, World } from '../../platform/world/index.ts'
import { createCallTap } from './grpc-tap.ts'
import { type MessageLabel, describeFrame } from './labels.ts'

export type Message = MessageLabel & {
  readonly from: string
  readonly to: string
  readonly sentMs: number
  /** The message's arrival time; undefined if it never arrived. */
  arrivedMs: number | undefined
}

/** One direction of a connection. `inFlight` has the messages in flight, each with the stream offset of its end. */
type StreamDirection = {
  readonly from: string
  readonly to: string
  readonly decode: (bytes: Uint8Array) => readonly MessageLabel[]
  sentBytes: number
  arrivedBytes: number
  readonly inFlight: { readonly endsAt: number; readonly message: Message }[]
}

export interface Wiretap {
  /** All messages, in the order in which they were sent. */
  readonly messages: readonly Message[]
  /** Wraps a process's `World` so that the messages on its network connections are recorded. */
  listenIn(process: string, world: World): World
}

export function createWiretap(nowMs: () => number): Wiretap {
  const messages: Message[] = []
  /** Accepted connections whose dial has not completed yet, by the dialler's address. */
  const opening = new Map<string, { readonly there: StreamDirection; readonly back: StreamDirection }>()

  const sent = (way: StreamDirection, bytes: Uint8Array): void => {
    way.sentBytes += bytes.length
    for (const label of way.decode(bytes)) {
      const message: Message = { ...label, from: way.from, to: way.to, sentMs: nowMs(), arrivedMs: undefined }
      messages.push(message)
      way.inFlight.push({ endsAt: way.sentBytes, message })
    }
  }
  const arrived = (way: StreamDirection, bytes: Uint8Array): void => {
    way.arrivedBytes += bytes.length
    while (way.inFlight[0] !== undefined && way.inFlight[0].endsAt <= way.arrivedBytes) {
      const { message } = way.inFlight.shift() as StreamDirection['inFlight'][number]
      message.arrivedMs = nowMs()
    }
  }
  const tapped = (connection: Connection, out: StreamDirection): Connection =>
    new Proxy(connection, {
      get(target, name) {
        if (name === 'write')
          return (bytes: Uint8Array): boolean => {
            sent(out, bytes)
            return target.write(bytes)
          }
        const value: unknown = Reflect.get(target, name, target)
        return typeof value === 'function' ? (value.bind(target) as unknown) : value
      },
    })
  const hearing = (handlers: ConnectionHandlers, into: StreamDirection): ConnectionHandlers => ({
    onData(bytes) {
      arrived(into, bytes)
      handlers.onData(bytes)
    },
    onDrain: () => handlers.onDrain(),
    onClose: (reason) => handlers.onClose(reason),
  })

  const listenIn = (process: string, world: World): World => {
    const { network } = world
    const listening: Network = {
      listen: (address, options, accept, done) =>
        network.listen(
          address,
          options,
          (connection) => {
            const ways = waysBetween(nameOf(connection.remoteAddress), process)
            opening.set(connection.remoteAddress, ways)
            return hearing(accept(tapped(connection, ways.back)), ways.there)
          },
          done,
        ),
      dial: (address, options, opened) =>
        network.dial(address, options, (result) => {
          const ways = result.ok ? opening.get(result.value.localAddress) : undefined
          if (!result.ok || ways === undefined) return opened(result)
          opening.delete(result.value.localAddress)
          const handlers = opened({ ...result, value: tapped(result.value, ways.there) })
          return handlers && hearing(handlers, ways.back)
        }),
    }
    return { ...world, network: listening }
  }
  return { messages, listenIn }
}

const nameOf = (address: string): string => address.slice(0, address.lastIndexOf(':'))

/**
 * Creates decoders for both directions of a connection. Its first two bytes distinguish the peer protocol from gRPC.
 */
function waysBetween(
  dialler: string,
  acceptor: string,
): { readonly there: StreamDirection; readonly back: StreamDirection } {
  let kind: 'peer' | 'client' | undefined
  const calls = createCallTap()
  const peers = [createPassiveDecoder(true), createPassiveDecoder(false)] as const
  const understand =
    (side: 0 | 1) =>
    (bytes: Uint8Array): readonly MessageLabel[] => {
      kind ??= bytes[0] === 0 && side === 0 && bytes[1] === 0x73 ? 'peer' : 'client'
      if (kind === 'client') return side === 0 ? calls.fromClient(bytes) : calls.fromServer(bytes)
      return peers[side](bytes).flatMap((received) => {
        if (received.type === 'frame') return describeFrame(received.bytes)
        return received.type === 'beat' ? [] : [{ topic: 'other', text: `handshake: ${received.what}` } as const]
      })
    }
  const way = (from: string, to: string, side: 0 | 1): StreamDirection => ({
    from,
    to,
    decode: understand(side),
    sentBytes: 0,
    arrivedBytes: 0,
    inFlight: [],
  })
  return { there: way(dialler, acceptor, 0), back: way(acceptor, dialler, 1) }
}
