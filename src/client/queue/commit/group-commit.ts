/**
 * Group commit. The jobs that a worker's slots finish at about the same time share a transaction, which also claims the
 * next job of each slot.
 */
import { MAX_JOBS_PER_TAKE } from '../dispatch/claim-source.ts'
import type { Dispatcher } from '../dispatch/dispatcher.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import { commitInOrder, type PendingCompletion } from './committer.ts'

/** Completes a slot's jobs. Resolves with its next job, if one was claimed, and up to `spare` more. Never rejects. */
export type GroupCommit = (
  dispatcher: Dispatcher,
  finished: readonly PendingCompletion[],
  spare: number,
) => Promise<readonly AttemptDriver[]>

type OpenGroup = {
  readonly dispatcher: Dispatcher
  readonly finished: PendingCompletion[]
  readonly slots: ((next: readonly AttemptDriver[]) => void)[]
  cancelTimer?: () => void
}

/** How long a finished job waits for others. */
const LINGER_MS = 1

/** Commits at once when all of the `busySlots` have finished, so a lone job never waits. */
export function createGroupCommit(busySlots: () => number, stopping: AbortSignal): GroupCommit {
  let open: OpenGroup | undefined

  const commit = async (
    dispatcher: Dispatcher,
    finished: readonly PendingCompletion[],
    most: number,
    spare: number,
  ): Promise<readonly AttemptDriver[]> => {
    const claimNext = () => (stopping.aborted ? undefined : dispatcher.piggyback(most, spare))
    return (await commitInOrder(dispatcher.session, finished, claimNext)) ?? []
  }
  const flush = (): void => {
    if (open === undefined) return
    const { dispatcher, finished, slots, cancelTimer } = open
    open = undefined
    cancelTimer?.()
    void commit(dispatcher, finished, slots.length, 0).then((next) =>
      slots.forEach((resolve, i) => resolve(next.slice(i, i + 1))),
    )
  }
  const linger = ({ session: { world } }: Dispatcher): (() => void) => {
    const timer = world.clock.setTimer(LINGER_MS, flush)
    // The timers of a closed client may never fire.
    const unsubscribe = world.signals.on(stopping, flush)
    return () => {
      timer.cancel()
      unsubscribe()
    }
  }

  return async (dispatcher, finished, spare) => {
    // A slot that prefetches fills a transaction by itself.
    if (spare > 0 || finished.length > 1) return commit(dispatcher, finished, 1, spare)
    return new Promise((resolve) => {
      if (open?.dispatcher !== dispatcher) flush()
      open ??= { dispatcher, finished: [], slots: [] }
      open.finished.push(...finished)
      const isFull = open.slots.push(resolve) >= Math.min(busySlots(), MAX_JOBS_PER_TAKE)
      if (isFull || stopping.aborted) flush()
      else open.cancelTimer ??= linger(dispatcher)
    })
  }
}
