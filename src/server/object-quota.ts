/**
 * Keeps the content of small objects from filling the quota of the object metadata, which more servers do not raise.
 * Inline content is cheaper to write and read, so objects spill to blobs only once a quarter of the quota is used.
 *
 * Readers follow the stored record, never the threshold. So servers may disagree, and a stale size is harmless.
 */
import { DEFAULT_QUOTA_BYTES } from '../cluster/member/index.ts'
import type { Spaces } from '../cluster/spaces/index.ts'
import type { ObjectQuota } from '../objects/s3/index.ts'
import type { Clock } from '../platform/world/index.ts'

/** The largest inline object. Inline content passes through the Raft leader, and is written twice on each server. */
const MAX_INLINE_BYTES = 65_536
/** The largest inline object once objects spill: less would save little beside a blob's own records. */
const MAX_INLINE_BYTES_SPILLING = 512
const SPILL_FRACTION = 1 / 4
/** The leader has broadcast any notable growth by then. Growth that it has not was compacted away. */
const REPORT_DELAY_MS = 15_000

type SizeReadings = ReturnType<Spaces['sizeReadings']>
/** A broadcast size, and the local replica's counter when this server last relied on it alone. */
type Baseline = { readonly reportedBytes: number; readonly appliedBytes: number; readonly atMs: number }

export type ObjectQuotaHost = {
  /** Infinity if there is no quota. */
  readonly quotaBytes: number
  readonly tuning?: { readonly inlineBytes?: number; readonly spillBytes?: number } | undefined
  readonly readings: () => SizeReadings
}

export function createObjectQuota(
  clock: Pick<Clock, 'monotonicMs'>,
  { quotaBytes, tuning, readings }: ObjectQuotaHost,
): ObjectQuota {
  // Without a quota, a large group still makes every snapshot and backup slow.
  const defaultSpillBytes = (Number.isFinite(quotaBytes) ? quotaBytes : DEFAULT_QUOTA_BYTES) * SPILL_FRACTION
  const { inlineBytes: maxInlineBytes = MAX_INLINE_BYTES, spillBytes = defaultSpillBytes } = tuning ?? {}
  let baseline: Baseline | undefined

  /** Adds the growth since the last broadcast, or a burst could fill a small quota before the next. */
  const estimateBytes = (): number => {
    const { reportedBytes, appliedBytes, databaseBytes } = readings()
    if (reportedBytes === undefined)
      return appliedBytes === undefined ? (baseline?.reportedBytes ?? 0) : databaseBytes()
    const now = { reportedBytes, appliedBytes: appliedBytes ?? 0, atMs: clock.monotonicMs() }
    if (baseline?.reportedBytes !== reportedBytes || now.atMs - baseline.atMs > REPORT_DELAY_MS) baseline = now
    // A Raft snapshot resets the counter.
    return reportedBytes + Math.max(0, now.appliedBytes - baseline.appliedBytes)
  }

  return {
    quotaBytes,
    sizeBytes: () => readings().reportedBytes,
    inlineBytes: () =>
      estimateBytes() < spillBytes ? maxInlineBytes : Math.min(maxInlineBytes, MAX_INLINE_BYTES_SPILLING),
  }
}
