/** Aggregates this server's blob metrics. */
import { DEFAULT_REPLICAS, type MemberId } from '../../platform/base/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import { failureMargin } from '../../protocol/wire/index.ts'
import { PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import type { Damage, Reconciler } from './reconciler.ts'
import { completeReplicas, type PlacementGroupRecord } from './records.ts'
import type { PlacementMap } from './placement-map.ts'
import type { GroupStats } from './group-stats.ts'

/**
 * `underReplicated` counts under-replicated local blobs. `uncheckedGroups` counts local placement groups without an anti-entropy
 * pass yet.
 */
export type BlobMetrics = {
  readonly stored: GroupStats & { readonly underReplicated: number; readonly uncheckedGroups: number }
  readonly damage: Damage
  /**
   * The placement group that tolerates the fewest further server failures. Undefined until the first object is stored
   * as a blob.
   */
  readonly weakest: { readonly number: number; readonly margin: number } | undefined
}

export type BlobMetricsContext = {
  readonly self: MemberId
  readonly places: () => readonly AddressedServer[]
  /** The expected number of blob servers, including those not started yet. */
  readonly expected: () => number
}

export function collectMetrics(
  map: Pick<PlacementMap, 'all' | 'isLoading'>,
  reconciler: Pick<Reconciler, 'tallies' | 'damage'> | undefined,
  { self, places, expected }: BlobMetricsContext,
): BlobMetrics {
  // Without the map, which needs a quorum, any placement group may be here.
  const uncheckedGroups = map.isLoading() ? PLACEMENT_GROUPS : 0
  const stored = { blobs: 0, bytes: 0, late: 0, lost: 0, underReplicated: 0, uncheckedGroups }
  const reached = new Set(places().flatMap(({ server, awayMs }) => (awayMs === 0 ? [server] : [])))
  const possible = Math.min(DEFAULT_REPLICAS, expected())
  let weakest: BlobMetrics['weakest']
  for (const group of map.all()) {
    const replicas = completeReplicas(group)
    const margin = failureMargin('one', replicas.length, replicas.filter(({ server }) => reached.has(server)).length)
    if (weakest === undefined || margin < weakest.margin) weakest = { number: group.number, margin }
    const stats = reconciler?.tallies.get(group.number)
    if (stats === undefined) {
      if (group.copies.some(({ server }) => server === self)) stored.uncheckedGroups++
      continue
    }
    stored.blobs += stats.blobs
    stored.bytes += stats.bytes
    stored.late += stats.late
    stored.lost += stats.lost
    if (reachableReplicas(group, reached) < possible) stored.underReplicated += stats.blobs
  }
  return { stored, weakest, damage: reconciler?.damage ?? { found: 0, repaired: 0 } }
}

const reachableReplicas = ({ copies }: PlacementGroupRecord, reached: ReadonlySet<MemberId>): number =>
  copies.filter(({ state, server }) => state === 'stays' && reached.has(server)).length
