/**
 * Keeps the content of small objects from filling the quota of the object metadata, which more servers do not raise.
 * Inline content is cheapest to write and read, so it stays until a quarter of the quota is used. From then on the
 * leader packs it. Objects spill to a blob each only while it cannot, or before an upgrade is finished.
 *
 * Readers follow the stored record, never the threshold. So servers may disagree, and a stale size is harmless.
 */
import { DEFAULT_QUOTA_BYTES, type ServerOptions } from '../cluster/member/index.ts'
import type { Spaces } from '../cluster/spaces/index.ts'
import { MAX_PACK_BYTES, MIN_PACKED_BYTES, type PackingState } from '../objects/metadata/index.ts'
import type { ObjectQuota } from '../objects/s3/index.ts'
import type { Clock } from '../platform/world/index.ts'

/** The largest inline object. Inline content passes through the Raft leader, and is written twice on each server. */
const MAX_INLINE_BYTES = 65_536
/** The largest inline object once objects spill: less would save little beside a blob's own records. */
const MAX_INLINE_BYTES_SPILLING = MIN_PACKED_BYTES - 1
const INLINE_FRACTION = 1 / 4
/** Lets the leader start packing before any server spills. */
const SPILL_MARGIN_FACTOR = 3 / 2
/** The most content that may wait for the packer, in packs. A quarter of the quota is the other limit. */
const MAX_BACKLOG_PACKS = 32
/** A small quota has small packs, because up to one stays inline. */
const MAX_PACK_FRACTION = 1 / 32
/** The leader has broadcast any notable growth by then. Growth that it has not was compacted away. */
const REPORT_DELAY_MS = 15_000

type SizeReadings = ReturnType<Spaces['sizeReadings']>
/** A broadcast size, and the local replica's counter when this server last relied on it alone. */
type Baseline = { readonly reportedBytes: number; readonly appliedBytes: number; readonly atMs: number }

export type ObjectQuotaHost = {
  /** Infinity if there is no quota. */
  readonly quotaBytes: number
  readonly tuning?: NonNullable<ServerOptions['tuning']>['files'] | undefined
  readonly readings: () => SizeReadings
  readonly packing: () => PackingState
}

export type ServerObjectQuota = ObjectQuota & { readonly packBytes: number; readonly maxBacklogBytes: number }

export function createObjectQuota(
  clock: Pick<Clock, 'monotonicMs'>,
  { quotaBytes, tuning = {}, readings, packing }: ObjectQuotaHost,
): ServerObjectQuota {
  // Without a quota, a large group still makes every snapshot and backup slow.
  const limitBytes = Number.isFinite(quotaBytes) ? quotaBytes : DEFAULT_QUOTA_BYTES
  const inlineLimitBytes = limitBytes * INLINE_FRACTION
  const { inlineBytes: maxInlineBytes = MAX_INLINE_BYTES, packFromBytes = inlineLimitBytes } = tuning
  const packBytes = Math.min(tuning.packBytes ?? MAX_PACK_BYTES, MAX_PACK_BYTES, limitBytes * MAX_PACK_FRACTION)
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

  const spills = (): boolean => {
    if (packing() !== 'off') return packing() === 'spilling'
    return estimateBytes() >= (tuning.spillBytes ?? inlineLimitBytes * SPILL_MARGIN_FACTOR)
  }

  return {
    quotaBytes,
    maxInlineBytes,
    packBytes,
    maxBacklogBytes: Math.min(MAX_BACKLOG_PACKS * packBytes, inlineLimitBytes),
    sizeBytes: () => readings().reportedBytes,
    inlineBytes: () => (spills() ? Math.min(maxInlineBytes, MAX_INLINE_BYTES_SPILLING) : maxInlineBytes),
    wantsPacks: (addedBytes) => packing() !== 'off' || estimateBytes() + addedBytes >= packFromBytes,
  }
}
