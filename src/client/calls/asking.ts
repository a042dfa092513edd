/**
 * How a call is answered: the client asks one server after another until one decides, within the call's deadline.
 *
 * | how an attempt ended | read | write |
 * | --- | --- | --- |
 * | it was never sent (unreachable, refused stream) | next server | next server |
 * | it was refused, and waiting can help (too many requests, transfer, not leader) | after a pause | after a pause |
 * | it was refused, and another server may take it (no leader, stopping) | next server | next server |
 * | a proxy answered in a server's place | next server | next server if the proxy cannot have passed the write on; otherwise as if lost |
 * | it was lost, or timed out | next server | a Skein cluster gets it again under the same session and number; otherwise the outcome is reported as unknown |
 * | not yet, and the server does not answer a PING | next server as well | as if lost, while this attempt goes on; otherwise it waits |
 * | not yet, for a second | next server as well | a Skein cluster gets it again under the same session and number, while this attempt goes on; otherwise it waits |
 * | it is not sent yet, because connecting takes long | withdrawn, next server | withdrawn, next server |
 * | not yet, and reads are hedged | another server as well | it waits |
 * | any other answer | reported | reported, but as unknown if an earlier attempt may have taken effect |
 *
 * Only methods that `wire/call-effects.ts` lists as `session` get a session. Any other write is sent at most once.
 *
 * If several attempts run at once, the first decisive answer counts and the others are withdrawn. But a refusal of a
 * write says nothing about an attempt that is still under way: a lease that one server does not find may be there when
 * the other attempt enters the log. So that one has another half second to be answered. Sending a call again
 * costs a token of the retry budget, or waits for one. If every server was unreachable or without a leader in one
 * round, the call fails at once. Only a write whose outcome is unknown goes on until the deadline, because an answer
 * may still settle it. So does a call for a space that was just created and has had no leader yet.
 */
import { failure, SkeinError } from '../../base/index.ts'
import type { Failure } from '../../base/index.ts'
import type { Metadata } from '../../http/index.ts'
import { alwaysWrites, CALL_EFFECTS } from '../../wire/index.ts'
import type { World } from '../../world/index.ts'
import { askAround, ENDED, endOf } from './attempts.ts'
import { cancelled } from './cancellation.ts'
import { createClaim } from './claim.ts'
import type { AskerParts, Asking, AttemptEnd } from './ask-types.ts'
import type { ServerConnection } from './connection.ts'
import { MAX_NEW_TOKENS } from './failover-stream.ts'
import { createSessions } from './sessions.ts'
import type { Signals } from './signals.ts'

/**
 * The pause before a call's second new token. It doubles before each further one, because servers check passwords
 * slowly on purpose: a client that asks for tokens at full speed would keep them from other work.
 */
const TOKEN_PAUSE_MS = 50

export interface Asker {
  /** Resolves with the answer. Rejects with SkeinError. */
  ask(asking: Asking): Promise<Uint8Array>
  /**
   * Calls that are under way fail, writes with an unknown outcome if a server may have them. Later calls are refused.
   */
  close(): void
  /** Asks exactly this server, and does not repeat the call except with a new token. */
  askOne(connection: ServerConnection, asking: Asking): Promise<AttemptEnd>
}

export function createAsker(world: World, parts: AskerParts): Asker {
  const { credentials, connections, resendWrites, signals } = parts
  const sessions = createSessions(world)
  let isClosed = false

  /** Resolves with the metadata of a new token, unless the call's deadline or its signal comes first. */
  const fetched = ({ deadlineMs, signal }: Asking): Promise<Metadata> =>
    new Promise((resolve, reject) => {
      const late = failure('unreachable', 'no server has taken the user and the password in time')
      const leftMs = Math.max(0, deadlineMs - world.clock.monotonicMs())
      const timer = world.clock.setTimer(leftMs, () => reject(new SkeinError(late)))
      const unheard = signals.on(signal, () => reject(cancelled('the call', signal)))
      const over = (): void => {
        timer.cancel()
        unheard()
      }
      credentials.fetch().finally(over).then(resolve, reject)
    })

  /** Whether a refused call is tried again with a new token. `renewals` is how often that was done for this call. */
  const mayRenew = async (why: Failure, used: Metadata, renewals: number, deadlineMs: number): Promise<boolean> => {
    if (renewals >= MAX_NEW_TOKENS || !credentials.renew(why, used)) return false
    if (renewals === 0) return true
    const pauseMs = TOKEN_PAUSE_MS * 2 ** (renewals - 1)
    if (world.clock.monotonicMs() + pauseMs >= deadlineMs) return false
    await new Promise<void>((resolve) => void world.clock.setTimer(pauseMs, resolve))
    return true
  }

  return {
    async ask(given) {
      const asking = !given.writes && alwaysWrites(given.path) ? { ...given, writes: true } : given
      const mayResend = resendWrites && CALL_EFFECTS.get(asking.path) === 'session'
      for (let renewals = 0; ; renewals++) {
        if (asking.signal?.aborted === true) throw cancelled('the call', asking.signal)
        const own = asking.isOpen === true ? credentials.open : credentials.metadata
        const metadata = asking.as ?? own ?? (await fetched(asking))
        const claim = createClaim(sessions, metadata, mayResend)
        try {
          return await askAround(world, parts, { asking, claim, metadata, isClosed: () => isClosed })
        } catch (error) {
          // Servers refuse a token before they read the call, so even a write may be repeated.
          const isRefused = error instanceof SkeinError && error.code !== 'outcome-unknown' && asking.as === undefined
          if (!isRefused || !(await mayRenew(error, metadata, renewals, asking.deadlineMs))) throw error
        } finally {
          claim.release()
        }
      }
    },
    async askOne(connection, asking) {
      for (let renewals = 0; ; renewals++) {
        if (asking.signal?.aborted === true) throw cancelled('the call', asking.signal)
        const metadata = credentials.metadata ?? (await fetched(asking))
        const end = await attemptOne(signals, connection, asking, metadata)
        if (end.ok || end.verdict.mayHaveEffect) return end
        if (!(await mayRenew(end.verdict.error, metadata, renewals, asking.deadlineMs))) return end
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
  asking: Asking,
  metadata: Metadata,
): Promise<AttemptEnd> {
  return new Promise((resolve) => {
    const { signal, writes } = asking
    const onAbort = (): void => {
      const mayHaveEffect = withdraw() && writes
      const error = mayHaveEffect ? failure('outcome-unknown', ENDED) : failure('cancelled', ENDED)
      const isNone = { isHopeless: false, isAnswer: false, isFinal: false }
      resolve({ ok: false, verdict: { error, mayHaveEffect, again: 'never', ...isNone } })
    }
    const unheard = signals.on(signal, onAbort)
    const withdraw = connection.call({ ...asking, metadata: () => metadata }, (ended) => {
      unheard()
      resolve(endOf(connection, asking, ended))
    })
  })
}
