/**
 * Proxies the push and pull calls of offline clients (devices) to any server, with the device's token instead of the
 * client's credentials. Stateless, because devices retry lost calls.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import { DEVICE_PATHS } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { CLOSED, createFailoverStream, type Calls, type StreamPool } from '../rpc/index.ts'

/** Timeout of a proxied call. It is below the ten seconds after which an offline client retries. */
const TIMEOUT_MS = 8_000

export type PullListener = {
  readonly onMessage: (message: Uint8Array) => void
  /** Called when the pull stream closes and the offline client must reconnect. `why` is the error, if any. */
  readonly onEnd: (why: Failure | undefined) => void
}

export type DeviceStream = { pause(): void; resume(): void; close(): void }

export interface DeviceCalls {
  readonly warn: World['warn']
  /** Forwards an offline client's write batch and resolves with the response. Rejects with `SkeinError`. */
  push(token: string, message: Uint8Array, signal: AbortSignal): Promise<Uint8Array>
  /** Streams an available space's changes to an offline client until either side closes. */
  pull(token: string, message: Uint8Array, update: PullListener): DeviceStream
}

export function createDeviceCalls(
  { invoker, credentials, deadlineOf, world }: Calls,
  streamPool: StreamPool,
): DeviceCalls & { close(): void } {
  const open = new Set<(why: Failure) => void>()
  let isClosed = false
  // Omit the `authorization` header if the device token is empty: a header value must not end in whitespace.
  const metadataOf = (token: string): Metadata =>
    token === '' ? credentials.open : new Map([...credentials.open, ['authorization', `Bearer ${token}`]])

  return {
    warn: world.warn,
    push(token, message, signal) {
      const deadlineMs = deadlineOf({ timeoutMs: TIMEOUT_MS })
      // Servers deduplicate batches by number, so a push can be retried like a read.
      return invoker.invoke({
        path: DEVICE_PATHS.push,
        message,
        writes: false,
        deadlineMs,
        signal,
        as: metadataOf(token),
      })
    },
    pull(token, message, { onMessage, onEnd: ended }) {
      const slot = streamPool.take()
      let isEstablished = false
      let isEnded = false
      let failures = 0
      const end = (why: Failure | undefined): void => {
        if (isEnded) return
        isEnded = true
        open.delete(end)
        stream.close()
        slot.release()
        ended(why)
      }
      const servers = {
        ...slot.servers,
        authorize: (done: (metadata: Metadata) => void) => done(metadataOf(token)),
        renew: () => false,
      }
      const stream = createFailoverStream(servers, {
        path: DEVICE_PATHS.pull,
        openTimeoutMs: () => TIMEOUT_MS,
        isWanted: () => !isEnded,
        onOpen() {
          stream.send(message)
          stream.expectResponse(TIMEOUT_MS)
        },
        onMessage(update) {
          isEstablished = true
          stream.expectResponse(undefined)
          onMessage(update)
        },
        onLost(rejection) {
          // Only the offline client knows its resume position, so a pull cannot fail over once it has delivered data.
          if (rejection !== undefined || isEstablished) end(rejection)
          else if (++failures > servers.connections.length)
            end(failure('unreachable', 'cannot sync the offline client: no server responded'))
        },
      })
      open.add(end)
      if (isClosed) end(CLOSED)
      else stream.open()
      return {
        pause: () => stream.pause(),
        resume: () => stream.resume(),
        close: () => end(undefined),
      }
    },
    close() {
      isClosed = true
      for (const end of Array.from(open)) end(CLOSED)
    },
  }
}
