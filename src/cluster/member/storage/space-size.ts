/**
 * Tracks a space's size for its quota: the last scan, plus an upper bound on the bytes written since, less a lower bound
 * on those compacted since. Scans run in the background, and take minutes for a large space. So a write waits for a slow
 * one only if the last scan found the space full, or if the bound is a quarter above the limit.
 */
import type { Timer, World } from '../../../platform/world/index.ts'

/** Writes wait this long for a scan, which keeps the quota of a small space exact. */
const MAX_WAIT_MS = 500
/** A scan starts once this fraction of the room that the last one found is used. */
const HEADROOM_FRACTION = 1 / 4
/** A scan stays current until this fraction of the limit has been written. */
const CURRENT_FRACTION = 1 / 100
/** Interval for noticing the growth from other servers' writes. */
const POLL_MS = 5_000
/** How far a space can exceed its limit during a slow scan. */
export const MAX_OVERSHOOT_FACTOR: number = 5 / 4

export interface SpaceSize {
  /** Calls back with the size that decides a write: it is admitted if size plus `costBytes` is below `limitBytes`. */
  measure(limitBytes: number, costBytes: number, done: (sizeBytes: number) => void): void
  close(): void
}

export type SpaceSizeHost = {
  readonly quotaBytes: number
  /** Starts a scan, and returns a function that cancels it. */
  readonly scan: (done: (sizeBytes: number) => void) => () => void
  /** Identifies the MVCC store. A Raft snapshot or a restore replaces it, and resets the two counters below. */
  readonly store: () => object
  /** Total bytes that the replica has applied, for all servers. */
  readonly appliedBytes: () => number
  /** Bounds on the total bytes that compaction has removed. */
  readonly removedBytes: () => { readonly atLeast: number; readonly atMost: number }
  /** The size that the leader has broadcast, which stands in for the first scan. */
  readonly reportedBytes: () => number | undefined
  /** Changes whenever data is removed from the space. */
  readonly removalEpoch: () => string
}

/** The counters at the start of a scan, which may or may not see later writes. */
type Baseline = {
  readonly store: object
  readonly admittedBytes: number
  readonly appliedBytes: number
  readonly removalEpoch: string
}
/** `removedBytes` is the most that was removed by the scan's end. It has seen all that is removed later. */
type FinishedScan = Baseline & { readonly sizeBytes: number; readonly removedBytes: number }
type SizeQuery = { readonly limitBytes: number; readonly costBytes: number; readonly done: (sizeBytes: number) => void }
type RunningScan = {
  readonly waiting: SizeQuery[]
  readonly timer: Timer
  readonly cancel: () => void
}

export function trackSpaceSize({ clock }: Pick<World, 'clock'>, host: SpaceSizeHost): SpaceSize {
  /** Total cost of this server's writes, including those in flight and those that `appliedBytes` omits. */
  let admittedBytes = 0
  let admittedAtReset = 0
  let last: FinishedScan | undefined
  let running: RunningScan | undefined
  /** Whether the latest scan has outlasted `MAX_WAIT_MS`. */
  let isSlow = false
  let pollTimer: Timer | undefined

  const respond = ({ limitBytes, costBytes, done }: SizeQuery, sizeBytes: number): void => {
    if (sizeBytes + costBytes < limitBytes) admittedBytes += costBytes
    done(sizeBytes)
  }

  const startScan = (cause: 'background' | 'write'): RunningScan => {
    const baseline: Baseline = {
      store: host.store(),
      admittedBytes,
      appliedBytes: host.appliedBytes(),
      removalEpoch: host.removalEpoch(),
    }
    const startMs = clock.monotonicMs()
    const waiting: SizeQuery[] = []
    const timer = clock.setTimer(MAX_WAIT_MS, () => {
      isSlow = true
      for (const write of waiting.splice(0)) decide(write)
    })
    const cancel = host.scan((sizeBytes) => {
      timer.cancel()
      running = undefined
      last = { ...baseline, sizeBytes, removedBytes: host.removedBytes().atMost }
      isSlow = clock.monotonicMs() - startMs >= MAX_WAIT_MS
      pollTimer ??= clock.setTimer(POLL_MS, poll)
      const admittedBefore = admittedBytes
      for (const write of waiting) {
        // A background scan may predate a compaction, and must not raise an alarm for data that is gone.
        if (cause === 'background') decide(write)
        else respond(write, sizeBytes + admittedBytes - admittedBefore)
      }
    })
    return { waiting, timer, cancel }
  }

  const growthSince = (scan: FinishedScan): number =>
    Math.max(admittedBytes - scan.admittedBytes, host.appliedBytes() - scan.appliedBytes)

  /** Content that only passes through, as on its way into packs, must not keep scans running. */
  const netGrowthSince = (scan: FinishedScan): number =>
    growthSince(scan) - Math.max(0, host.removedBytes().atLeast - scan.removedBytes)

  const scanIfDue = (limitBytes: number): void => {
    if (last === undefined) return
    const dueBytes = Math.max(limitBytes * CURRENT_FRACTION, (limitBytes - last.sizeBytes) * HEADROOM_FRACTION)
    const isReplaced = last.store !== host.store()
    // The counters omit some records, such as leases, so a scan corrects them once a whole quota has been written.
    if (netGrowthSince(last) > dueBytes || isReplaced || growthSince(last) > limitBytes)
      running ??= startScan('background')
  }

  const poll = (): void => {
    scanIfDue(host.quotaBytes)
    pollTimer = clock.setTimer(POLL_MS, poll)
  }

  const decide = (write: SizeQuery): void => {
    const { limitBytes, costBytes } = write
    if (last !== undefined && last.store !== host.store()) {
      last = undefined
      // The leader's report stands in for a scan again, and includes the writes so far.
      admittedAtReset = admittedBytes
    }
    const scannedBytes = last?.sizeBytes ?? host.reportedBytes() ?? 0
    const grownBytes = last === undefined ? admittedBytes - admittedAtReset : growthSince(last)
    const boundBytes = scannedBytes + (last === undefined ? grownBytes : netGrowthSince(last))
    const hasGrown = grownBytes > limitBytes * CURRENT_FRACTION

    if (last !== undefined && boundBytes + costBytes < limitBytes) {
      scanIfDue(limitBytes)
      return respond(write, boundBytes)
    }
    if (!hasGrown && last?.removalEpoch === host.removalEpoch()) return respond(write, boundBytes)

    const wasFull = scannedBytes + costBytes >= limitBytes
    const ceilingBytes = Math.min(limitBytes, host.quotaBytes) * MAX_OVERSHOOT_FACTOR
    const mayOvershoot = isSlow && !wasFull && boundBytes + costBytes < ceilingBytes
    running ??= startScan(mayOvershoot ? 'background' : 'write')
    if (mayOvershoot) return respond(write, scannedBytes)
    running.waiting.push(write)
  }

  return {
    measure: (limitBytes, costBytes, done) => decide({ limitBytes, costBytes, done }),
    close() {
      pollTimer?.cancel()
      running?.cancel()
      running?.timer.cancel()
    },
  }
}
