/**
 * Lets writes wait while compaction makes room for them. They wait in their order, and as briefly as possible: if some
 * of the quota is left, a write goes on after a second, even if compaction has not freed enough yet.
 */
import type { Failure } from '../../../platform/base/index.ts'
import { failure } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/** How often to check whether there is room. */
const LOOK_MS = 20
/** How long a write waits if it still fits into the quota, and how long if it does not. */
const SHORT_MS = 1_000
const LONG_MS = 4_000
/** The largest number of writes that wait, and of the bytes that they have together. */
const MAX_WAITING = 16_384
const MAX_WAITING_BYTES = 67_108_864

/** `tight` means that the write fits into the quota, but little is left. `full` means that it does not fit. */
export type Fit = 'well' | 'tight' | 'full'
/** Called when a write may go on, or with the reason why it is refused. */
export type Admitted = (refusal: Failure | undefined) => void

export type WaitingHost = {
  /** Calls back, perhaps at once, with how a write that adds this many bytes fits into the quota. */
  readonly judge: (costBytes: number, done: (fit: Fit) => void) => void
  /**
   * Begins to compact, unless that is under way. Returns whether it is now. `isFull` says that the write would be
   * refused otherwise.
   */
  readonly makeRoom: (isFull: boolean) => boolean
  /** Makes removals durable, which frees their space, and calls back then. */
  readonly flush: (done: () => void) => void
  /** Refuses a write because there is no room, and none can be made. */
  readonly refuse: (costBytes: number, done: Admitted) => void
}

export interface WaitingWrites {
  /**
   * Decides about a write that adds this many bytes. Calls back with the reason if it is refused, and with undefined if
   * it is not.
   */
  add(costBytes: number, done: Admitted): void
  close(): void
}

export function createWaitingWrites({ clock }: Pick<World, 'clock'>, host: WaitingHost): WaitingWrites {
  let waiting: { readonly costBytes: number; readonly sinceMs: number; readonly done: Admitted }[] = []
  let waitingBytes = 0
  let timer: Timer | undefined
  let isClosed = false

  /** Decides about the write that has waited longest. Returns false if it has to go on waiting. */
  const decide = (fit: Fit): boolean => {
    const [first] = waiting
    if (first === undefined) return false
    const { costBytes, sinceMs, done } = first
    const waitedMs = clock.monotonicMs() - sinceMs
    const isGoing = fit !== 'well' && host.makeRoom(fit === 'full')
    if (isGoing && waitedMs < (fit === 'tight' ? SHORT_MS : LONG_MS)) return false
    waiting.shift()
    waitingBytes -= costBytes
    if (fit !== 'full') done(undefined)
    else if (isGoing) done(BUSY)
    else host.refuse(costBytes, done)
    return true
  }

  const look = (): void => {
    timer = undefined
    let isLater = false
    let fit: Fit | undefined
    do {
      const [first] = waiting
      if (first === undefined || isClosed) return
      fit = undefined
      isLater = false
      host.judge(first.costBytes, (found) => {
        if (!isLater) fit = found
        else if (decide(found)) look()
        else lookAgain()
      })
      isLater = true
    } while (fit !== undefined && decide(fit))
    if (fit !== undefined) lookAgain()
  }

  const lookAgain = (): void => {
    if (isClosed || waiting.length === 0) return
    timer ??= clock.setTimer(LOOK_MS, () => host.flush(look))
  }

  return {
    add(costBytes, done) {
      if (isClosed) return done(STOPPING)
      if (waiting.length >= MAX_WAITING || waitingBytes + costBytes > MAX_WAITING_BYTES) return done(BUSY)
      waiting.push({ costBytes, sinceMs: clock.monotonicMs(), done })
      waitingBytes += costBytes
      if (waiting.length === 1) look()
    },
    close() {
      isClosed = true
      timer?.cancel()
      const left = waiting
      waiting = []
      for (const { done } of left) done(STOPPING)
    },
  }
}

const STOPPING = failure('stopping', 'this server is shutting down')
const BUSY = failure('too-many-requests', 'the quota is reached, and history is being removed to make room')
