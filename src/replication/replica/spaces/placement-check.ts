/** Validates replica placement when a catalogue change is applied. Must be deterministic across replicas. */
import { failure, type Failure } from '../../../platform/base/index.ts'
import type { SpaceChange, SpaceReplica } from '../../../protocol/wire/index.ts'
import type { Catalogue } from './catalogue.ts'
import type { Members } from '../members/members.ts'

/**
 * Rejects new replicas on a departing server. The proposer may not have known, and a space created there would never
 * elect a leader.
 */
export function checkPlacement(
  change: SpaceChange,
  { spaces, drained }: Pick<Catalogue, 'spaces' | 'drained'>,
  { records }: Pick<Members, 'records'>,
): Failure | undefined {
  // Only catalogue changes that list replicas or shards can place a replica.
  if (!('copies' in change || 'parts' in change)) return undefined
  const before = change.type === 'place' ? spaces.find(({ number }) => number === change.number)?.copies : undefined
  const isNew = ({ id }: SpaceReplica): boolean => before === undefined || before.every((replica) => replica.id !== id)
  const replicas = 'parts' in change ? change.parts.flatMap((shard) => shard.copies) : change.copies
  const misplaced = replicas.find(
    (replica) => isNew(replica) && (drained.has(replica.server) || !records.has(replica.server)),
  )
  if (misplaced === undefined) return undefined
  const leaving = misplaced.server.toString(16)
  return failure('config-change-refused', `a server that is to host a replica is leaving: ${leaving}`, { leaving })
}
