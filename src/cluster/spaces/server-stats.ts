/**
 * Aggregates the local replicas' metrics for the metrics history. Each call visits only a few replicas, so many spaces
 * make the result older, not costlier.
 */
import type { GroupId, HistogramReader } from '../../platform/base/index.ts'
import { spacesOn } from '../../replication/replica/index.ts'
import { HOME_GROUP } from '../member/index.ts'
import type { SpacesContext } from './context.ts'

const MAX_REPLICAS_PER_CALL = 10

/** Total watches, longest job wait and worst replication lag, from one pass over all local replicas. */
type Round = { watches: number; queueWaitMs: number; behindMs: number }

export type ServerStats = Readonly<Round> & {
  /** Bytes sent to peers since startup. */
  readonly peerBytes: number
  readonly dataBytes: number
  /** WAL write and fsync latency per batch. */
  readonly syncSeconds: HistogramReader
}

export function createServerStats({
  member,
  home,
  available,
}: Pick<SpacesContext, 'member' | 'home' | 'available'>): () => ServerStats {
  const { groups, links, storage } = member
  let lastRound: Round = { watches: 0, queueWaitMs: 0, behindMs: 0 }
  let round: Round = { ...lastRound }
  let unvisited: GroupId[] = []

  const visit = (group: GroupId): void => {
    for (const { behindMs } of available.replicaLags(group)) round.behindMs = Math.max(round.behindMs, behindMs)
    const replica = groups.get(group)
    if (replica === undefined) return
    const { watches, queues } = replica.stats()
    round.watches += watches.watchers
    // Only a space's leader reports job queue wait times, so that each queue is counted once.
    if (replica.status().role !== 'leader') return
    const { nowMs, metrics } = queues()
    for (const { waitsSinceMs = nowMs } of metrics)
      round.queueWaitMs = Math.max(round.queueWaitMs, nowMs - waitsSinceMs)
  }

  return () => {
    if (unvisited.length === 0)
      unvisited = [HOME_GROUP, ...spacesOn(home.spaces(), member.self).map(({ number }) => number)]
    for (const group of unvisited.splice(0, MAX_REPLICAS_PER_CALL)) visit(group)
    if (unvisited.length === 0) {
      lastRound = round
      round = { watches: 0, queueWaitMs: 0, behindMs: 0 }
    }
    const { inUseBytes, overlayBytes } = storage.engine.stats()
    return {
      ...lastRound,
      peerBytes: links.stats().reduce((sum, { sentBytes }) => sum + sentBytes, 0),
      dataBytes: inUseBytes + overlayBytes,
      syncSeconds: storage.log.stats().syncSeconds,
    }
  }
}
