/** Finds the history pins among a space's leases (protocol/wire/history-pins.ts). */
import { isPinLeaseId, pinLeaseId, pinnedRevision, type HistoryPin } from '../../protocol/wire/index.ts'
import type { Leases } from './leases.ts'

/** Further pins are ignored. It must be equal on all replicas. */
const MAX_PINS = 1_024

type PinnedStore = { readonly leases: Leases; readonly compactedRevision: number }

/** The pin on the oldest revision. One whose revision an operator has compacted protects nothing, and is ignored. */
export function oldestPin({ leases, compactedRevision }: PinnedStore): HistoryPin | undefined {
  let oldest: HistoryPin | undefined
  let lease = pinLeaseId(0) - 1n
  for (let count = 0; count < MAX_PINS; count++) {
    const isFound = leases.visit(lease, 1, ({ id }) => (lease = id))
    if (!isFound || !isPinLeaseId(lease)) break
    const revision = pinnedRevision(leases.holderOf(lease))
    if (revision === undefined || revision < compactedRevision) continue
    if (oldest === undefined || revision < oldest.revision) oldest = { lease, revision }
  }
  return oldest
}
