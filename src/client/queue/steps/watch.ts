/** Notices changes while a run is active, when no `op.wake` reaches it. */
import { merged } from '../../keys/coalescing.ts'
import type { Comparison } from '../../keys/transaction.ts'
import { nextChange } from '../../base/wait-scope.ts'
import { backoffMs, pause, type Session } from '../session.ts'
import { branch } from '../state/transition.ts'
import type { Wait } from './run.ts'

/** Most runs are suspended sooner, and so need no watch. */
const WATCH_AFTER_MS = 50
const MAX_WATCH_AFTER_MS = 2_000

/** A check of a busy key backs off. */
export const watchDelayMs = (checks: number): number => Math.min(MAX_WATCH_AFTER_MS, WATCH_AFTER_MS * 2 ** checks)

/** Calls `onOver` once the wait's time has come or a guard has failed, unless the returned function is called first. */
export function watchWait(
  session: Session,
  { untilMs, guards = [] }: Omit<Wait, 'name'>,
  onOver: () => void,
  afterMs: number,
): () => void {
  const { clock } = session.world
  let watching: AbortController | undefined
  const cancel = (): void => {
    for (const timer of timers) timer.cancel()
    watching?.abort()
  }
  const end = (): void => {
    if (watching?.signal.aborted === true) return
    cancel()
    onOver()
  }
  const watch = (): void => {
    watching = new AbortController()
    void untilViolated(session, guards, watching.signal).then(end)
  }
  const timers = [
    ...(untilMs === Infinity ? [] : [clock.setTimer(Math.max(0, Math.ceil(untilMs - clock.wallMs())), end)]),
    ...(guards.length === 0 ? [] : [clock.setTimer(afterMs, watch)]),
  ]
  return cancel
}

/** Those whose checks have read something that has changed since. */
export async function outdatedWaits({ client, records }: Session, waits: readonly Wait[]): Promise<readonly Wait[]> {
  const guarded = waits.filter(({ guards = [] }) => guards.length > 0)
  const reads = await Promise.all(
    guarded.map(async ({ guards = [] }) => merged(client).read(branch(records, guards, []))),
  )
  return guarded.filter((_, i) => reads[i]?.result === false)
}

/** Also resolves when the signal aborts. Never rejects. */
async function untilViolated(
  { client, world }: Session,
  guards: readonly Comparison[],
  signal: AbortSignal,
): Promise<void> {
  for (let rounds = 0; !signal.aborted; rounds++) {
    const round = new AbortController()
    const unsubscribe = world.signals.on(signal, () => round.abort())
    try {
      const { succeeded, revision } = await client
        .txn()
        .if(...guards)
        .commit({ signal })
      if (!succeeded) return
      await Promise.race(
        guards.map(async ({ compare: { key, rangeEnd } }) =>
          nextChange(client, { key, ...(rangeEnd.length > 0 && { rangeEnd }) }, revision, round.signal),
        ),
      )
    } catch {
      // The next round tries again, and the suspension or checkpoint compares the guards anyway.
    } finally {
      unsubscribe()
      round.abort()
    }
    // Progress rewrites a claim without failing its guard.
    if (rounds > 0) await pause(world, backoffMs(world, rounds - 1, { firstMs: 100, longestMs: 1_000 }), signal)
  }
}
