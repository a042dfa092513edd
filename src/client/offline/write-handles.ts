/**
 * The promises `kept` and `sent` of each write. An outcome is recorded as soon as it is known, because its evidence does
 * not last: the application may dismiss a rejection, or delete the local data, before it awaits `sent`.
 */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { SharedOfflineClient, WriteRequest } from './device.ts'

/** The handle of an offline write, which is visible locally at once. Its promises report the write's durability. */
export interface EdgeWrite {
  /** Resolves when the write is in local storage. Rejects if that storage has failed or is full. */
  readonly kept: Promise<void>
  /**
   * Resolves when a server has the write on disk. Rejects if the write was rejected, and with `outcome-unknown` if the
   * local data is deleted first. Stays pending if the client is closed first.
   */
  readonly sent: Promise<void>
}

export interface WriteHandles {
  write(request: WriteRequest): EdgeWrite
  /** Settles `sent` for the writes whose outcome is known. Call it after each change, before any subscriber. */
  readonly settle: () => void
  /** Rejects `sent` for all other writes. */
  rejectPending(): void
}

type Settle = (error: Failure | undefined) => void

const UNKNOWN: Failure = failure(
  'outcome-unknown',
  'the write’s local data was deleted or lost before a server responded',
)

export function createWriteHandles(client: SharedOfflineClient): WriteHandles {
  const pending = new Map<number, Settle>()
  /** A new write decides no earlier one, so a burst of writes need not scan all pending ones each time. */
  let isWriting = false

  const check = (id: number, settle: Settle): void => {
    const outcome = client.outcomeOf(id)
    if (outcome === undefined) return
    pending.delete(id)
    if (outcome === true) settle(undefined)
    else settle(outcome === 'unknown' ? UNKNOWN : failure('permission-denied', outcome.why))
  }
  return {
    write(request) {
      const [kept, settleKept] = createOutcome()
      const [sent, settleSent] = createOutcome()
      isWriting = true
      const id = client.write(request, (isStored) =>
        settleKept(isStored ? undefined : failure('disk-failed', 'the write could not be saved: local storage failed')),
      )
      isWriting = false
      pending.set(id, settleSent)
      check(id, settleSent)
      return { kept, sent }
    },
    settle() {
      if (!isWriting) for (const [id, settle] of pending) check(id, settle)
    },
    rejectPending() {
      for (const settle of pending.values()) settle(UNKNOWN)
      pending.clear()
    },
  }
}

function createOutcome(): readonly [Promise<void>, Settle] {
  let settle: Settle = () => undefined
  const promise = new Promise<void>((resolve, reject) => {
    settle = (error) => (error === undefined ? resolve() : reject(new SkeinError(error)))
  })
  // Most applications ignore these promises, which must not cause an unhandled rejection.
  promise.catch(() => undefined)
  return [promise, settle]
}
