/**
 * The client side of `Available/Exchange`: a stream of encoded anti-entropy messages with one replica. It fails over
 * only until a replica has answered, because what the caller sends depends on that replica's version vector.
 */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { Dot } from '../../protocol/wire/index.ts'
import { AVAILABLE_PATHS, createReassembler, EXCHANGE_FRAME, toExchangeFrames } from '../../protocol/wire/index.ts'
import { CLOSED, createFailoverStream, MAX_NEW_TOKENS, type StreamPool } from '../rpc/index.ts'

/** Longer than a server searches for a replica, so that the client gets its error. */
const OPEN_TIMEOUT_MS = 8_000

export interface Exchange {
  /** The dots of the site markers that the replica had when the stream opened. */
  readonly markers: readonly Dot[]
  send(message: Uint8Array): void
  /** Resolves with the replica's next message. Rejects once the stream has closed, which a timeout also does. */
  next(timeoutMs: number): Promise<Uint8Array>
  close(): void
}

const LOST = failure('connection-lost', 'the replication stream to the replica was disconnected')

export function createExchanges(streamPool: StreamPool): { open(): Promise<Exchange>; close(): void } {
  const open = new Set<(why: Failure) => void>()
  let isClosed = false
  return {
    open: () => (isClosed ? Promise.reject(new SkeinError(CLOSED)) : openExchange(streamPool, open)),
    close() {
      isClosed = true
      for (const end of Array.from(open)) end(CLOSED)
    },
  }
}

async function openExchange(streamPool: StreamPool, open: Set<(why: Failure) => void>): Promise<Exchange> {
  const slot = streamPool.take()
  const { world, connections } = slot.servers
  /** From this time on, it is enough to have tried each server once. */
  const slowMs = world.clock.monotonicMs() + OPEN_TIMEOUT_MS
  const reassemble = createReassembler()
  const received: Uint8Array[] = []
  let markers: readonly Dot[] | undefined
  let ended: Failure | undefined
  /** A server's last transient rejection, which says more than a broken stream. */
  let rejection: Failure | undefined
  let attempts = 0
  let wake = (): void => undefined

  const end = (why: Failure): void => {
    if (!open.delete(end)) return
    ended = why
    stream.close()
    slot.release()
    wake()
  }
  const waitUntil = async <T>(take: () => T | undefined): Promise<T> => {
    for (;;) {
      const taken = take()
      if (taken !== undefined) return taken
      if (ended !== undefined) throw new SkeinError(ended)
      await new Promise<void>((resolve) => (wake = resolve))
    }
  }
  const stream = createFailoverStream(slot.servers, {
    path: AVAILABLE_PATHS.exchange,
    openTimeoutMs: () => OPEN_TIMEOUT_MS,
    isWanted: () => ended === undefined,
    onOpen: () => stream.expectResponse(OPEN_TIMEOUT_MS),
    onMessage(frame) {
      const read = markers === undefined ? EXCHANGE_FRAME.decode(frame) : reassemble(frame)
      if (!read.ok) return end(read.error)
      if (read.value === undefined) return
      if ('markers' in read.value) markers = read.value.markers
      else received.push(read.value)
      stream.expectResponse(undefined)
      wake()
    },
    givesUp(why) {
      rejection = why
      return markers !== undefined
    },
    onLost(rejected) {
      if (rejected !== undefined || markers !== undefined) end(rejected ?? LOST)
      else if (++attempts >= connections.length + (world.clock.monotonicMs() < slowMs ? MAX_NEW_TOKENS + 1 : 0))
        end(
          rejection ??
            failure('unreachable', 'cannot open a replication stream: no server with a replica of the space responded'),
        )
    },
  })
  open.add(end)
  stream.open()
  return {
    markers: await waitUntil(() => markers),
    send(message) {
      for (const frame of toExchangeFrames(message)) stream.send(frame)
    },
    next(timeoutMs) {
      if (received.length === 0) stream.expectResponse(timeoutMs)
      return waitUntil(() => received.shift())
    },
    close: () => end(CLOSED),
  }
}
