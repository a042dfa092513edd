/**
 * Remembers a shrink that had to be taken back. The sizer's estimates take machines as equally fast and data as finely
 * divisible. If they are not, the same conditions would lead to the same mistake for ever, so that size is tried again
 * only once the load or the data has fallen.
 */
import { fillOf, serversForDisks, type DiskUse } from './disk-sizing.ts'

/** A shrink to `servers`, with the conditions at its start. */
type Attempt = { readonly servers: number; readonly busy: number; readonly fill: number }

export type ShrinkMemory = {
  readonly attempt?: (Attempt & { readonly untilMs: number }) | undefined
  readonly failed?: (Attempt & { readonly cause: 'load' | 'disks' }) | undefined
}

export type ShrinkObservation = {
  readonly nowMs: number
  /** The servers that are present, and how many of them the sizer drains. */
  readonly present: number
  readonly draining: number
  /** The sum of the servers' busy shares, and the mean share above which the cluster may grow. */
  readonly busy: number
  readonly busyLimit: number
  readonly disks: readonly DiskUse[]
  /** For how long after a shrink a shortage is blamed on it. */
  readonly probationMs: number
}

/** The share of its former load or data below which a failed size is tried again. */
const RETRY_BELOW = 0.8
/** Slower machines explain no greater rise of the load than this. Beyond it a peak has happened to come. */
const MAX_SLOWDOWN = 4

export function observeShrink(before: ShrinkMemory, observation: ShrinkObservation): ShrinkMemory {
  const attempt = attemptAt(before.attempt, observation)
  const cause = attempt && shortageIn(attempt, observation)
  if (attempt !== undefined && cause !== undefined) return { failed: { ...attempt, cause } }
  const { failed } = before
  return { attempt, failed: failed && hasFallen(failed, observation) ? undefined : failed }
}

function attemptAt(before: ShrinkMemory['attempt'], observation: ShrinkObservation): ShrinkMemory['attempt'] {
  const { nowMs, present, draining, busy, disks, probationMs } = observation
  const current = before !== undefined && nowMs <= before.untilMs ? before : undefined
  if (draining === 0) return current
  const servers = present - draining
  const untilMs = nowMs + probationMs
  return current?.servers === servers
    ? { ...current, untilMs }
    : { servers, busy, fill: fillOf(disks, servers), untilMs }
}

function shortageIn(attempt: Attempt, { busy, busyLimit, disks }: ShrinkObservation): 'load' | 'disks' | undefined {
  const hasDataGrown = RETRY_BELOW * fillOf(disks, attempt.servers) > attempt.fill
  // The fill is 0 while a disk's size is unknown. No later fill could fall below that, and lift the ban.
  const isFillKnown = attempt.fill > 0
  if (isFillKnown && !hasDataGrown && serversForDisks(disks, 'grow') > attempt.servers) return 'disks'
  const limit = busyLimit * attempt.servers
  // With more load than the limit from the start, only a lower maximum can have forced the shrink.
  const isExplained = attempt.busy * MAX_SLOWDOWN > limit && attempt.busy <= limit
  return busy > limit && isExplained ? 'load' : undefined
}

function hasFallen(failed: NonNullable<ShrinkMemory['failed']>, { busy, disks }: ShrinkObservation): boolean {
  if (failed.cause === 'load') return busy < RETRY_BELOW * failed.busy
  return fillOf(disks, failed.servers) < RETRY_BELOW * failed.fill
}
