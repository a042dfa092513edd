/**
 * Cancellation scopes for waits on locks, jobs and barriers. A scope combines an AbortSignal, a timeout and lease loss
 * into one signal, and remembers the cause.
 */
import {
  DEFAULT_TTL_SECONDS,
  failure,
  isStoreFull,
  jitteredBackoffMs,
  refuse,
  SkeinError,
} from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Lease, LeaseCalls } from './lease-types.ts'
import { mayRetry } from './retry.ts'
import { checkTypes, type Signals } from '../rpc/index.ts'
import type { WatchCalls } from './types.ts'

/** The lease behind a lock, candidacy or job claim. `ttlSeconds` is ignored if there is a `lease`. */
export type HoldOptions = {
  /** The TTL of the holder's lease: how long others wait if the holder dies. Default: 15. */
  readonly ttlSeconds?: number
  /**
   * An existing lease to use. As in etcd, locks, elections and double barriers identify a holder by its lease: calls
   * with the same name and lease do not exclude each other, and one release frees all. This does not apply to queue
   * jobs.
   */
  readonly lease?: Lease
}

/** How long to wait for a lock, job or barrier. */
export type WaitOptions = {
  /**
   * The wait rejects with `timed-out` after this many milliseconds. Zero tries once, within the client's timeout for
   * requests. Default: wait for ever.
   */
  readonly timeoutMs?: number
  /** Cancels the wait, which rejects with `cancelled`. */
  readonly signal?: AbortSignal
}

/**
 * Validates the options of a lock or job claim. Here `lease` must be a `Lease`, not an id, since its signal is needed.
 */
export function checkHold(options: HoldOptions): void {
  checkTypes(options)
  const lease: unknown = options.lease
  if (lease === undefined || (typeof lease === 'object' && lease !== null && 'signal' in lease)) return
  const message = 'the option lease must be a lease of this client: see grantLease and adoptLease'
  refuse('invalid-request', message)
}

export interface Scope {
  readonly signal: AbortSignal
  /** Aborts the scope when this lease is lost. */
  abortOnLeaseLoss(lease: Lease): void
  /** Returns why the wait was aborted (timeout, signal or lease loss), or `error` if it was not. */
  explain(error: unknown): unknown
  /**
   * Retries a read on transient errors, with backoff, until it succeeds or the scope aborts, so that an election does
   * not cost a waiter its position. Not safe for writes in general.
   */
  retry<T>(read: () => Promise<T>): Promise<T>
  end(): void
}

/** Whether a read may succeed if it starts again, which it does at the newest revision. */
export function isTransient(error: unknown): boolean {
  // A full store stays full until its callers fall back to deletions.
  if (isStoreFull(error)) return false
  return mayRetry('idempotent', error) || (error instanceof SkeinError && error.code === 'compacted')
}

const BACKOFF = { firstMs: 20, longestMs: 500 } as const

/** The environment of locks, barriers and queues, apart from the client. */
export type ClientEnvironment = Pick<
  World,
  'clock' | 'random' | 'warn' | 'zone' | 'normalizeStack' | 'asyncContext'
> & {
  readonly signals: Signals
  readonly endOfTurn?: World['endOfTurn']
  /** This client's name in lock and job listings. */
  readonly name?: string
  readonly whileStarted?: World['network']['whileStarted']
}

export function createScope(world: ClientEnvironment, what: string, options: WaitOptions): Scope {
  checkTypes(options)
  const controller = new AbortController()
  let cause: SkeinError | undefined
  const stop = (error: SkeinError): void => {
    cause ??= error
    controller.abort(error)
  }
  const onSignal = (): void =>
    stop(
      new SkeinError(failure('cancelled', `${what} was cancelled by its AbortSignal`), {
        cause: options.signal?.reason,
      }),
    )
  const { timeoutMs } = options
  const timer =
    typeof timeoutMs !== 'number'
      ? undefined
      : world.clock.setTimer(timeoutMs, () => stop(timedOut(`${what} took longer than ${timeoutMs} ms`)))
  const unsubscribes = [world.signals.on(options.signal, onSignal)]
  if (options.signal?.aborted === true) onSignal()
  return {
    signal: controller.signal,
    abortOnLeaseLoss({ signal }) {
      const onLost = (): void =>
        stop(new SkeinError(failure('lease-lost', `the lease was lost during ${what}`), { cause: signal.reason }))
      unsubscribes.push(world.signals.on(signal, onLost))
      if (signal.aborted) onLost()
    },
    explain: (error) => cause ?? error,
    async retry(read) {
      for (let attempt = 0; ; attempt++) {
        try {
          return await read()
        } catch (error) {
          if (!isTransient(error) || controller.signal.aborted) throw error
        }
        await new Promise<void>((resolve) => {
          world.clock.setTimer(jitteredBackoffMs(BACKOFF, attempt, world.random.fraction()), resolve)
        })
        if (controller.signal.aborted) throw cause ?? new SkeinError(failure('cancelled', `${what} is over`))
      }
    },
    end() {
      timer?.cancel()
      for (const unsubscribe of unsubscribes) unsubscribe()
    },
  }
}

/** Unlike a timed-out request, a timed-out wait leaves nothing behind, so it is safe to retry. */
function timedOut(message: string): SkeinError {
  const hint = 'Nothing was acquired: retry later, or wait longer.'
  return new SkeinError({ ...failure('timed-out', message), retryable: true, hint })
}

export interface WaitScope extends Scope {
  /** False if the caller tries only once. */
  readonly waits: boolean
  /** Call it after a try that did not succeed. Throws `timed-out` unless the caller waits. */
  beforeWaiting(): void
}

/** The scope of a call that waits for another client. A timeout of zero limits the waiting, and not the first try. */
export function createWaitScope(world: ClientEnvironment, what: string, options: WaitOptions): WaitScope {
  const { timeoutMs, ...untimed } = options
  if (typeof timeoutMs !== 'number' || timeoutMs > 0)
    return { ...createScope(world, what, options), waits: true, beforeWaiting() {} }
  return {
    ...createScope(world, what, untimed),
    waits: false,
    // No timer would end the retries.
    retry: async (read) => read(),
    beforeWaiting() {
      throw timedOut(`${what} would take longer than 0 ms`)
    },
  }
}

/** The lease behind a lock or job claim. `giveBack` revokes it, unless the application supplied it. */
export type HolderLease = { readonly lease: Lease; readonly isOwn: boolean; readonly release: () => Promise<void> }

/**
 * Creates the cancellation scope and lease for acquiring a lock, reusing a pooled lease if given. The timeout covers
 * the grant.
 */
export async function startHold(
  world: ClientEnvironment,
  client: LeaseCalls,
  what: string,
  options: HoldOptions & WaitOptions,
  pooledLease?: Lease,
): Promise<{ readonly scope: WaitScope; readonly holderLease: HolderLease }> {
  checkHold(options)
  const scope = createWaitScope(world, what, options)
  let outage: SkeinError | undefined
  const grant = async (): Promise<HolderLease> =>
    holderLeaseOf(world, client, options, scope.signal).catch((error: unknown) => {
      if (error instanceof SkeinError && error.retryable && !scope.signal.aborted) outage = error
      throw error
    })
  try {
    // One grant has the client's timeout for requests, which may be shorter than the caller's.
    const isTimed = Number.isFinite(options.timeoutMs)
    const holderLease =
      pooledLease === undefined ? await (isTimed ? scope.retry(grant) : grant()) : ownedLease(pooledLease)
    scope.abortOnLeaseLoss(holderLease.lease)
    return { scope, holderLease }
  } catch (error) {
    scope.end()
    const cause = scope.explain(error)
    // `timed-out` would suggest that another client holds the lock.
    throw cause instanceof SkeinError && cause.code === 'timed-out' ? (outage ?? cause) : cause
  }
}

export async function holderLeaseOf(
  { random }: ClientEnvironment,
  client: LeaseCalls,
  options: HoldOptions,
  signal: AbortSignal,
): Promise<HolderLease> {
  if (options.lease !== undefined) return { lease: options.lease, isOwn: false, release: () => Promise.resolve() }
  // Choose the lease id on the client, so that the lease can be revoked even if the grant's response is lost.
  const { buffer, byteOffset } = random.bytes(8)
  const id = BigInt.asUintN(63, new DataView(buffer, byteOffset).getBigUint64(0)) | 1n
  const lease = await client
    .grantLease(options.ttlSeconds ?? DEFAULT_TTL_SECONDS, { id, signal })
    .catch((error: unknown) => {
      if (error instanceof SkeinError && error.code === 'outcome-unknown')
        void client.revokeLease(id).catch(() => undefined)
      throw error
    })
  return ownedLease(lease)
}

function ownedLease(lease: Lease): HolderLease {
  return {
    lease,
    isOwn: true,
    async release() {
      lease.stopKeepAlive()
      // If the revocation fails, the lease simply expires.
      await lease.revoke().catch(() => undefined)
    },
  }
}

/** Resolves when one of these keys has changed after `revision`, with the revision of that change if it is known. */
export async function nextChange(
  client: WatchCalls,
  keys: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array },
  revision: number,
  signal: AbortSignal,
  noPut = false,
): Promise<number | undefined> {
  const watch = client.watch({ ...keys, startRevision: revision + 1, signal, noPut })
  try {
    const step = await watch[Symbol.asyncIterator]().next()
    return step.done === true ? undefined : step.value.events[0]?.kv.modRevision
  } catch (error) {
    // After a compaction or a change of cluster, assume a change; the caller re-reads the keys.
    if (!(error instanceof SkeinError) || !['compacted', 'wrong-cluster'].includes(error.code)) throw error
    return undefined
  } finally {
    watch.close()
  }
}
