/**
 * The retry policy: tries servers in turn until one gives a definitive response or the deadline passes.
 *
 * | attempt | read | write |
 * | --- | --- | --- |
 * | never sent (unreachable, refused stream) | next server | next server |
 * | rejected for now (too many requests, transfer, not leader) | back off | back off |
 * | rejected by this server (no leader, stopping) | next server | next server |
 * | a proxy's error | next server | next server if not forwarded, else as if lost |
 * | lost or timed out | next server | Skein: resend in the same session; else outcome unknown |
 * | pending, PING unanswered | also next server | Skein: also resend; else wait |
 * | pending for a second | also next server | Skein: also resend; else wait |
 * | unsent, slow to connect | cancel, next server | cancel, next server |
 * | pending, hedging on | also another server | wait |
 * | any other response | report | report; as unknown if an earlier attempt may have applied |
 *
 * Only methods that `protocol/wire/call-effects.ts` lists as `session` get a session; other writes are sent at most once.
 *
 * Among concurrent attempts the first definitive response wins. But a rejected write says nothing about an attempt
 * still in flight (a missing lease may exist by the time that one is applied), so that attempt gets another half
 * second.
 *
 * Each retry takes a token from the retry budget. If a whole round finds only unreachable or leaderless servers, the
 * call fails fast, except for a write with an unknown outcome or a new space awaiting its first leader.
 */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import { alwaysWrites, CALL_EFFECTS, LARGE_TXN_METADATA } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { runAttempts, CANCELLED_MESSAGE, endOf } from './attempts.ts'
import { cancelled, type Signals } from './cancellation.ts'
import { withClaimed } from './claimed-writes.ts'
import { createWriteTracker } from './write-tracker.ts'
import type { InvokerDependencies, CallRequest, AttemptResult } from './retry-types.ts'
import type { ServerConnection } from './connection.ts'
import { MAX_NEW_TOKENS } from './failover-stream.ts'
import { createSessions } from './sessions.ts'

/**
 * Backoff before a call's second auth token refresh, doubling after that. Password checks are deliberately slow, so
 * unthrottled refreshes would starve the servers.
 */
const TOKEN_PAUSE_MS = 50

export interface Invoker {
  /** Sends a call with retries and failover. Rejects with `SkeinError`. */
  invoke(request: CallRequest): Promise<Uint8Array>
  /** Fails in-flight calls (sent writes with `outcome-unknown`) and rejects later ones. */
  close(): void
  /** Calls one specific server, retrying only after an auth token refresh. */
  invokeAt(connection: ServerConnection, request: CallRequest): Promise<AttemptResult>
}

export function createInvoker(world: World, dependencies: InvokerDependencies): Invoker {
  const { credentials, connections, resendWrites, signals } = dependencies
  const sessions = createSessions(world)
  let isClosed = false

  /** Fetches an auth token, within the call's deadline and signal. */
  const fetched = ({ deadlineMs, signal }: CallRequest): Promise<Metadata> =>
    new Promise((resolve, reject) => {
      const timeoutError = failure('unreachable', 'authentication timed out: no server responded')
      const leftMs = Math.max(0, deadlineMs - world.clock.monotonicMs())
      const timer = world.clock.setTimer(leftMs, () => reject(new SkeinError(timeoutError)))
      const unsubscribe = signals.on(signal, () => reject(cancelled('the call', signal)))
      const over = (): void => {
        timer.cancel()
        unsubscribe()
      }
      credentials.fetch().finally(over).then(resolve, reject)
    })

  /** Whether to retry a rejected call with a new auth token. `renewals` counts this call's earlier refreshes. */
  const mayRenew = async (cause: Failure, used: Metadata, renewals: number, deadlineMs: number): Promise<boolean> => {
    if (renewals >= MAX_NEW_TOKENS || !credentials.renew(cause, used)) return false
    if (renewals === 0) return true
    const pauseMs = TOKEN_PAUSE_MS * 2 ** (renewals - 1)
    if (world.clock.monotonicMs() + pauseMs >= deadlineMs) return false
    await new Promise<void>((resolve) => void world.clock.setTimer(pauseMs, resolve))
    return true
  }

  return {
    async invoke(given) {
      const request = !given.writes && alwaysWrites(given.path) ? { ...given, writes: true } : given
      const mayResend = resendWrites && CALL_EFFECTS.get(request.path) === 'session'
      for (let renewals = 0; ; renewals++) {
        if (request.signal?.aborted === true) throw cancelled('the call', request.signal)
        const own = request.isOpen === true ? credentials.open : credentials.metadata
        const metadata = request.as ?? own ?? (await fetched(request))
        const sent = request.isLarge === true ? new Map(metadata).set(LARGE_TXN_METADATA, '1') : metadata
        const writeTracker = createWriteTracker(
          sessions,
          request.isClaimed === true ? withClaimed(sent) : sent,
          mayResend,
        )
        try {
          return await runAttempts(world, dependencies, {
            request,
            writeTracker,
            metadata: sent,
            isClosed: () => isClosed,
          })
        } catch (error) {
          // Servers reject a bad auth token before running the call, so even a write can be retried with a new one.
          const isRejected = error instanceof SkeinError && error.code !== 'outcome-unknown' && request.as === undefined
          if (!isRejected || !(await mayRenew(error, metadata, renewals, request.deadlineMs))) throw error
        } finally {
          writeTracker.release()
        }
      }
    },
    async invokeAt(connection, request) {
      for (let renewals = 0; ; renewals++) {
        if (request.signal?.aborted === true) throw cancelled('the call', request.signal)
        const metadata = credentials.metadata ?? (await fetched(request))
        const end = await attemptOne(signals, connection, request, metadata)
        if (end.ok || end.verdict.mayHaveEffect) return end
        if (!(await mayRenew(end.verdict.error, metadata, renewals, request.deadlineMs))) return end
      }
    },
    close() {
      isClosed = true
      for (const connection of connections) connection.close()
    },
  }
}

function attemptOne(
  signals: Signals,
  connection: ServerConnection,
  request: CallRequest,
  metadata: Metadata,
): Promise<AttemptResult> {
  return new Promise((resolve) => {
    const { signal, writes } = request
    const onAbort = (): void => {
      const mayHaveEffect = withdraw() && writes
      const error = mayHaveEffect
        ? failure('outcome-unknown', CANCELLED_MESSAGE)
        : failure('cancelled', CANCELLED_MESSAGE)
      const isNone = { failsFast: false, isServerHealthy: false, isFinal: false }
      resolve({ ok: false, verdict: { error, mayHaveEffect, retry: 'never', ...isNone } })
    }
    const unsubscribe = signals.on(signal, onAbort)
    const withdraw = connection.call({ ...request, metadata: () => metadata }, (ended) => {
      unsubscribe()
      resolve(endOf(connection, request, ended))
    })
  })
}
