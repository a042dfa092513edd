/**
 * One-off lease renewals (etcd's KeepAliveOnce), for any lease. Concurrent calls for a lease share a keep-alive, but
 * only one that was sent after they began.
 */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import { cancelled, type TrackedLease, type LeaseStream, type Signals, type CallOptions } from '../rpc/index.ts'

const TIMEOUT_MS = 10_000
/** The lease TTL assumed until the first keep-alive response. A third of it without a response triggers a failover. */
const ASSUMED_TTL_MS = 3_000

type Caller = { readonly sinceMs: number; readonly settle: (result: number | SkeinError) => void }

/** When the keep-alive was sent and the renewed TTL, or why the lease is lost. */
export type Renewed = { readonly requestedMs: number; readonly ttlMs: number } | Failure

export interface LeaseRenewals {
  /** Renews a lease once and resolves with its TTL in seconds. */
  renew(id: bigint, clusterId: bigint, options: CallOptions | undefined): Promise<number>
}

/** `stream` must not be the one used for automatic keep-alives. `onRenewed` gets the result of each renewal. */
export function createLeaseRenewals(
  { clock }: Pick<World, 'clock'>,
  signals: Signals,
  stream: LeaseStream,
  onRenewed: (id: bigint, renewed: Renewed) => void,
): LeaseRenewals {
  const open = new Map<bigint, Set<Caller>>()

  const sendKeepAlive = (id: bigint, clusterId: bigint, callers: Set<Caller>): void => {
    const existing: TrackedLease = {
      id,
      clusterId,
      ttlMs: ASSUMED_TTL_MS,
      requestedMs: undefined,
      isKeptAlive: true,
      // No deadline for the renewal itself: each caller has its own timeout.
      dueMs: clock.monotonicMs(),
      validUntilMs: Number.POSITIVE_INFINITY,
      lose(error) {
        open.delete(id)
        onRenewed(id, error)
        for (const caller of callers) caller.settle(new SkeinError(error))
      },
      onRenewed(requestedMs) {
        const { ttlMs } = existing
        onRenewed(id, { requestedMs, ttlMs })
        for (const caller of callers) if (caller.sinceMs <= requestedMs) caller.settle(ttlMs / 1_000)
        if (callers.size > 0) sendKeepAlive(id, clusterId, callers)
      },
    }
    stream.add(existing)
  }

  const leave = (id: bigint, callers: Set<Caller>, caller: Caller): void => {
    if (!callers.delete(caller) || callers.size > 0 || open.get(id) !== callers) return
    open.delete(id)
    stream.remove(id)
  }

  return {
    renew: (id, clusterId, options) =>
      new Promise((resolve, reject) => {
        if (options?.signal?.aborted === true) return reject(cancelled('renewing the lease', options.signal))
        const callers = open.get(id) ?? new Set<Caller>()
        const timeoutError = failure('timed-out', `no server renewed lease ${id.toString(16)} in time`)
        let timer: Timer | undefined
        const caller: Caller = {
          sinceMs: clock.monotonicMs(),
          settle(result) {
            timer?.cancel()
            unsubscribe()
            leave(id, callers, caller)
            if (typeof result === 'number') resolve(result)
            else reject(result)
          },
        }
        const unsubscribe = signals.on(options?.signal, () =>
          caller.settle(cancelled('renewing the lease', options?.signal)),
        )
        timer = clock.setTimer(options?.timeoutMs ?? TIMEOUT_MS, () => caller.settle(new SkeinError(timeoutError)))
        callers.add(caller)
        if (open.has(id)) return undefined
        open.set(id, callers)
        return sendKeepAlive(id, clusterId, callers)
      }),
  }
}
