/**
 * Checks whether a server that is leaving the cluster still has blob replicas. The cached placement map may be stale,
 * so the answer is yes until a fresh read says no. From the feature level `dataServers` on, `closing.ts` decides instead.
 */
import type { World } from '../../platform/world/index.ts'
import { decodePlacementGroup, type PlacementGroupRecord } from './records.ts'
import { GROUP_RECORDS, type MetadataSpace } from '../metadata/index.ts'
import { deleteWhere, type MemberId } from '../../platform/base/index.ts'

const TIMEOUT_MS = 10_000
/** How long a read that found no replicas on a server stays valid. A leaving server gets no new replicas. */
const EMPTY_MS = 5_000

export const hasReplicaOn = ({ copies }: PlacementGroupRecord, server: MemberId): boolean =>
  copies.some((replica) => replica.server === server)

/**
 * Returns a test of whether a server may still hold blob replicas. `isOn` answers that from the cached placement map.
 */
export function createDrainCheck(
  { clock, endOfTurn }: Pick<World, 'clock' | 'endOfTurn'>,
  metadata: Pick<MetadataSpace, 'exists' | 'range'>,
  isOn: (server: MemberId) => boolean,
): (server: MemberId) => boolean {
  /** For each server, the start time of the last placement map read that found no replicas on it. */
  const emptyMs = new Map<MemberId, number>()
  /**
   * Servers whose drain check is in flight. Tracked per server, so that one that still has replicas cannot block others
   * from leaving.
   */
  const checking = new Set<MemberId>()

  const check = (server: MemberId): void => {
    if (checking.has(server)) return
    checking.add(server)
    const requestedMs = clock.monotonicMs()
    const untilMs = requestedMs + TIMEOUT_MS
    deleteWhere(emptyMs, (other) => requestedMs - (emptyMs.get(other) ?? 0) >= EMPTY_MS)
    // Defer the metadata read, because the caller may be in the middle of an event-loop turn.
    endOfTurn(() =>
      metadata.range(GROUP_RECORDS, untilMs, (response) => {
        checking.delete(server)
        const records = response?.kvs.map(({ value }) => decodePlacementGroup(value))
        const isEmpty = records?.every((record) => record.ok && !hasReplicaOn(record.value, server)) === true
        if (isEmpty) emptyMs.set(server, requestedMs)
        else emptyMs.delete(server)
      }),
    )
  }

  return (server) => {
    if (!metadata.exists()) return false
    const requestedMs = emptyMs.get(server) ?? Number.NEGATIVE_INFINITY
    if (clock.monotonicMs() - requestedMs < EMPTY_MS && !isOn(server)) return false
    check(server)
    return true
  }
}
