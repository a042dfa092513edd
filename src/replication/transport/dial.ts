/**
 * Dials a possibly distant peer, starting further dials while the first is pending: TCP's SYN backoff reaches half a
 * minute, and the network may heal or the peer's address change before that.
 */
import type { Result } from '../../platform/base/index.ts'
import type { Connection, ConnectionHandlers, Timer } from '../../platform/world/index.ts'
import type { Context } from './context.ts'

/**
 * Addresses and timeout of one connection attempt, which may dial several times. `addressAt` gives the nth dial's
 * address.
 */
export type DialPlan = { readonly addressAt: (dials: number) => string; readonly timeoutMs: number }

/**
 * Connects to a peer. Calls `opened` once, with the first connection or the last failure; `opened` returns the
 * connection's handlers. Returns a cancel function.
 */
export function connect(
  { world, options }: Pick<Context, 'world' | 'options'>,
  { addressAt, timeoutMs }: DialPlan,
  opened: (dialled: Result<Connection>, address: string) => ConnectionHandlers | undefined,
): () => void {
  const endMs = world.clock.monotonicMs() + timeoutMs
  let isSettled = false
  let pendingDials = 0
  let retry: Timer | undefined
  const stop = (): void => {
    isSettled = true
    retry?.cancel()
  }
  const dial = (dials: number): void => {
    const address = addressAt(dials)
    const remainingMs = Math.max(1, endMs - world.clock.monotonicMs())
    if (remainingMs > options.handshakeTimeoutMs)
      retry = world.clock.setTimer(options.handshakeTimeoutMs, () => dial(dials + 1))
    pendingDials++
    world.network.dial(address, { timeoutMs: remainingMs, ...(options.tls && { tls: options.tls }) }, (dialled) => {
      pendingDials--
      // Ignore a failed dial while others are pending: a distant peer may still answer an earlier one.
      if (isSettled || (!dialled.ok && pendingDials > 0)) return undefined
      stop()
      return opened(dialled, address)
    })
  }
  dial(0)
  return stop
}
