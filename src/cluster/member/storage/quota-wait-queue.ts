/**
 * A FIFO queue of writes that wait for compaction to free quota. A write that still fits is admitted after a second
 * regardless.
 */
import { failure, type Failure } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/** Polling interval for free quota. */
const POLL_MS = 20
/** Maximum wait of a write that still fits in the quota, and of one that does not. */
const TIGHT_WAIT_MS = 1_000
const FULL_WAIT_MS = 4_000
/** Limits on the number and total size of waiting writes. */
const MAX_WAITING = 16_384
const MAX_WAITING_BYTES = 67_108_864

/**
 * How a write fits into the storage quota: `well`, `tight` (it fits, but little is left) or `full` (it does not fit).
 */
export type Fit = 'well' | 'tight' | 'full'
/** Called with undefined if the write is admitted, otherwise with an error. */
export type Admitted = (refusal: Failure | undefined) => void

export type WaitingHost = {
  /** Checks how `costBytes` fit in the quota. May call back synchronously. */
  readonly checkFit: (costBytes: number, done: (fit: Fit) => void) => void
  /**
   * Starts a compaction if needed, and returns whether one is running. `isFull`: the write would otherwise be rejected.
   */
  readonly makeRoom: (isFull: boolean) => boolean
  /** Checkpoints the storage engine, which frees the space of compacted versions. */
  readonly flush: (done: () => void) => void
  /** Rejects a write for which no space can be freed. */
  readonly refuse: (costBytes: number, done: Admitted) => void
  /** The error of a write that has waited too long. Default: one that names the quota. */
  readonly busy?: Failure
  /** For costs that are not the size of a request in memory. */
  readonly maxWaitingBytes?: number
}

export interface WaitingWrites {
  /** Queues a write that adds `costBytes` until it is admitted or rejected. */
  add(costBytes: number, done: Admitted): void
  close(): void
}

export function createWaitingWrites({ clock }: Pick<World, 'clock'>, host: WaitingHost): WaitingWrites {
  let waiting: { readonly costBytes: number; readonly sinceMs: number; readonly done: Admitted }[] = []
  let waitingBytes = 0
  let timer: Timer | undefined
  let isClosed = false

  /** Admits or rejects the oldest write waiting for quota. Returns false if it must keep waiting. */
  const decide = (fit: Fit): boolean => {
    const [first] = waiting
    if (first === undefined) return false
    const { costBytes, sinceMs, done } = first
    const waitedMs = clock.monotonicMs() - sinceMs
    const isCompacting = fit !== 'well' && host.makeRoom(fit === 'full')
    if (isCompacting && waitedMs < (fit === 'tight' ? TIGHT_WAIT_MS : FULL_WAIT_MS)) return false
    waiting.shift()
    waitingBytes -= costBytes
    if (fit !== 'full') done(undefined)
    else if (isCompacting) done(host.busy ?? BUSY)
    else host.refuse(costBytes, done)
    return true
  }

  const processQueue = (): void => {
    timer = undefined
    let isAsync = false
    let fit: Fit | undefined
    do {
      const [first] = waiting
      if (first === undefined || isClosed) return
      fit = undefined
      isAsync = false
      host.checkFit(first.costBytes, (result) => {
        if (!isAsync) fit = result
        else if (decide(result)) processQueue()
        else scheduleRetry()
      })
      isAsync = true
    } while (fit !== undefined && decide(fit))
    if (fit !== undefined) scheduleRetry()
  }

  const scheduleRetry = (): void => {
    if (isClosed || waiting.length === 0) return
    timer ??= clock.setTimer(POLL_MS, () => host.flush(processQueue))
  }

  return {
    add(costBytes, done) {
      if (isClosed) return done(STOPPING)
      if (waiting.length >= MAX_WAITING || waitingBytes + costBytes > (host.maxWaitingBytes ?? MAX_WAITING_BYTES))
        return done(host.busy ?? BUSY)
      waiting.push({ costBytes, sinceMs: clock.monotonicMs(), done })
      waitingBytes += costBytes
      if (waiting.length === 1) processQueue()
    },
    close() {
      isClosed = true
      timer?.cancel()
      const unfinished = waiting
      waiting = []
      for (const { done } of unfinished) done(STOPPING)
    },
  }
}

const STOPPING = failure('stopping', 'the write was waiting for room in the quota, but this server is shutting down')
const BUSY = failure(
  'too-many-requests',
  'the write does not fit the storage quota yet: history is being compacted to make room',
)
