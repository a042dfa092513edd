/** The catalogue's rule for a preferred leader: it always has a replica that is not leaving. */
import { err, failure, ok, type GroupId, type MemberId, type Result } from '../../../platform/base/index.ts'
import type { SpaceRecord } from '../../../protocol/wire/index.ts'
import { spaceNumbered } from './space-records.ts'

const keepsReplica = ({ copies }: SpaceRecord, server: MemberId): boolean =>
  copies.some((copy) => copy.server === server && copy.state !== 'leaving')

/** Returns the record of the space, if the server may be its preferred leader. */
export function preferring(spaces: readonly SpaceRecord[], number: GroupId, server: MemberId): Result<SpaceRecord> {
  const found = spaceNumbered(spaces, number)
  if (found === undefined) return err(failure('space-unknown', `there is no space with the number ${number}`))
  if (found.kind === 'available')
    return err(failure('space-kind', `the space ${found.name} is available, and has no leader`))
  if (keepsReplica(found, server)) return ok(found)
  return err(failure('config-change-refused', `the replicas of space ${found.name} have changed meanwhile`))
}

/** Sets the preferred leader, or clears it if that server keeps no replica. */
export function withPreferredLeader(record: SpaceRecord, server: MemberId | undefined): SpaceRecord {
  const { preferredLeader: _, ...others } = record
  return server !== undefined && keepsReplica(record, server) ? { ...others, preferredLeader: server } : others
}
