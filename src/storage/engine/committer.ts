/**
 * Submits pipelined commits to the store in order, one per turn. Commits that fail on a full disk are retried in order
 * before any later one. Any other failure leaves the disk state unknown and stops the server (architecture rule 6).
 */
import { exponentialBounds, Histogram, invariant, type Failure } from '../../platform/base/index.ts'
import type { Store, StoreTransaction, Timer, World } from '../../platform/world/index.ts'

export type Commit = {
  readonly write: (transaction: StoreTransaction) => void
  readonly done: () => void
  /** Monotonic time at which this commit was last submitted. */
  beganMs?: number
}

export interface Committer {
  push(commit: Commit): void
  /** Number of commits that are queued, in flight or awaiting a retry. */
  readonly length: number
  /** Why the latest commit attempt failed, if it did. */
  readonly refusal: Failure | undefined
  /** Histogram of the duration of successful commits. */
  readonly seconds: Histogram
  /** Calls back once no commit is in flight: all succeeded, or the disk is full and the rest are dropped. */
  end(done: () => void): void
}

/** Same buckets as etcd's backend commit duration metric. */
export const COMMIT_BOUNDS: readonly number[] = exponentialBounds(0.001, 2, 14)
/** Maximum number of commits in flight, which also bounds the store's memory. */
const MAX_IN_FLIGHT = 8
const FULL_RETRY_MS = 500
/** Timeout for a commit that is retried after a full disk. LMDB may never call back once it has failed permanently. */
const RETRY_LIMIT_MS = 120_000

export function createCommitter(world: World, store: Store, onRefused: (why: Failure) => void): Committer {
  let waiting: Commit[] = []
  const inFlight: Commit[] = []
  const seconds = new Histogram(COMMIT_BOUNDS)
  let feeding = false
  /** Commits that failed on a full disk, in order. They are requeued once all others in flight have settled. */
  let refused: Commit[] = []
  let refusal: Failure | undefined
  let retry: Timer | undefined
  let limit: Timer | undefined
  let ended: (() => void) | undefined

  const pump = (): void => {
    if (feeding || refused.length > 0 || retry !== undefined) return
    if (waiting.length === 0 || inFlight.length >= MAX_IN_FLIGHT) return
    feeding = true
    world.endOfTurn(() => {
      feeding = false
      if (refused.length > 0) return
      const commit = waiting.shift()
      if (commit === undefined) return
      inFlight.push(commit)
      commit.beganMs = world.clock.monotonicMs()
      store.commit(commit.write, (result) => settle(commit, result.ok ? undefined : result.error))
      pump()
    })
  }

  const settle = (commit: Commit, failed: Failure | undefined): void => {
    limit?.cancel()
    limit = undefined
    invariant(inFlight.shift() === commit, 'commits-in-order')
    if (failed === undefined) {
      invariant(refused.length === 0, 'nothing-overtakes-a-refused-commit')
      refusal = undefined
      if (commit.beganMs !== undefined) seconds.observe((world.clock.monotonicMs() - commit.beganMs) / 1000)
      commit.done()
      if (ended !== undefined && inFlight.length + waiting.length === 0) return ended()
      return pump()
    }
    invariant(failed.code === 'disk-full', 'engine-commits', failed.message)
    refusal = failed
    refused.push(commit)
    if (inFlight.length > 0) return
    waiting = [...refused, ...waiting]
    refused = []
    world.diagnostics.log('error', 'checkpoint-failed', { code: failed.code, message: failed.message })
    onRefused(failed)
    if (ended !== undefined) {
      waiting = []
      return ended()
    }
    retry = world.clock.setTimer(FULL_RETRY_MS, retryCommits)
  }

  const retryCommits = (): void => {
    retry = undefined
    limit = world.clock.setTimer(RETRY_LIMIT_MS, () =>
      invariant(false, 'engine-commits', `no commit ended within ${RETRY_LIMIT_MS} ms of a full disk`),
    )
    pump()
  }

  return {
    push(commit) {
      waiting.push(commit)
      pump()
    },
    get length() {
      return waiting.length + inFlight.length + refused.length
    },
    get refusal() {
      return refusal
    },
    seconds,
    end(done) {
      // If the committer is closed from a commit's callback, both `end` and `settle` find it idle. Call `done` only
      // once.
      let isReported = false
      ended = () => {
        if (!isReported) done()
        isReported = true
      }
      if (inFlight.length + refused.length === 0 && (waiting.length === 0 || retry !== undefined)) {
        retry?.cancel()
        waiting = []
        ended()
      }
    },
  }
}
