/** The catalogue's rule for a preferred leader: it always has a replica that is not leaving. */
import { err, failure, ok, type GroupId, type MemberId, type Result } from '../../../platform/base/index.ts'
import type { SpaceRecord } from '../../../protocol/wire/index.ts'
import { spaceNumbered } from './space-records.ts'

const keepsReplica = ({ copies }: SpaceRecord, server: MemberId): boolean =>
  copies.some((replica) => replica.server === server && replica.state !== 'leaving')

/** Returns the record of the space, if the server may be its preferred leader. */
export function checkPreferredLeader(
  spaces: readonly SpaceRecord[],
  number: GroupId,
  server: MemberId,
): Result<SpaceRecord> {
  const record = spaceNumbered(spaces, number)
  if (record === undefined) return err(failure('space-unknown', `there is no space with the number ${number}`))
  if (record.kind === 'available')
    return err(
      failure('space-kind', `cannot set a preferred leader: the space ${record.name} is available, and has no leader`),
    )
  if (keepsReplica(record, server)) return ok(record)
  return err(failure('config-change-refused', `the replicas of space ${record.name} have changed meanwhile`))
}

/** Sets the preferred leader, or clears it if that server keeps no replica. */
export function withPreferredLeader(record: SpaceRecord, server: MemberId | undefined): SpaceRecord {
  const { preferredLeader: _, ...others } = record
  return server !== undefined && keepsReplica(record, server) ? { ...others, preferredLeader: server } : others
}
