/** Grants and lists user permissions on the spaces that share the users of `default`. The catalogue stores them. */
import { err, failure, ok, type Done, type GroupId, type Result, PHRASE } from '../../platform/base/index.ts'
import { spaceNameOf } from '../../replication/replica/index.ts'
import type {
  AllowRequest,
  ClientSession,
  SpaceRecord,
  SpaceUsersRequest,
  SpaceUserView,
} from '../../protocol/wire/index.ts'
import { OBJECT_METADATA_SPACE, permissionToNumber, permissionFromNumber } from '../../protocol/wire/index.ts'
import type { Metadata } from '../member/index.ts'
import type { ChangeCatalogue } from './placement-requests.ts'

export interface SpacePermissionCalls {
  /**
   * Grants or revokes a user's permission on a space, and returns that space's users. Errors:
   * space-unknown, space-kind, invalid-request, unimplemented, and those of any write.
   */
  allow(
    request: AllowRequest,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<readonly SpaceUserView[]>,
  ): void
  /**
   * Lists the non-root users with permissions on the space, from local state if `serializable`. Errors: space-unknown,
   * space-kind, and those of any read.
   */
  users(request: SpaceUsersRequest, deadlineMs: number, done: Done<readonly SpaceUserView[]>): void
}

export type SpacePermissionsContext = {
  readonly home: Pick<Metadata, 'spaces' | 'permissionsIn' | 'linearizable'>
  /** Caps a deadline by the server's request timeout. */
  readonly limit: (deadlineMs: number) => number
  readonly change: ChangeCatalogue
}

/** The permissions of a sharded space are stored under its first shard. */
const numberOf = ({ part, number }: SpaceRecord): GroupId => part?.first ?? number

export function createSpacePermissions({ home, limit, change }: SpacePermissionsContext): SpacePermissionCalls {
  const find = (name: string): Result<SpaceRecord> => {
    if (name === 'default')
      return err(failure('space-kind', `the space ${name} ${PHRASE.hasOwnUsers} and roles of its own`))
    const space =
      name === OBJECT_METADATA_SPACE ? undefined : home.spaces().find((space) => spaceNameOf(space) === name)
    return space === undefined ? err(failure('space-unknown', `there is no space ${JSON.stringify(name)}`)) : ok(space)
  }
  const usersOf = (space: GroupId): readonly SpaceUserView[] =>
    Array.from(home.permissionsIn(space), ([name, right]) => ({ name, right: permissionToNumber(right) })).sort(
      (a, b) => (a.name < b.name ? -1 : 1),
    )

  return {
    allow({ name, user, right: permissionNumber }, session, deadlineMs, done) {
      const right = permissionFromNumber(permissionNumber)
      if (right === 'unknown')
        return done(
          err(
            failure(
              'invalid-request',
              `cannot change the permission of ${JSON.stringify(user)}: ${permissionNumber} is not the number of a permission`,
            ),
          ),
        )
      return home.linearizable(limit(deadlineMs), (barrier) => {
        const space = barrier.ok ? find(name) : barrier
        if (!space.ok) return done(space)
        const number = numberOf(space.value)
        return change({ type: 'allow', number, user, right }, session, deadlineMs, (changed) =>
          done(changed.ok ? ok(usersOf(number)) : changed),
        )
      })
    },
    users({ name, serializable }, deadlineMs, done) {
      const respond = (): void => {
        const space = find(name)
        done(space.ok ? ok(usersOf(numberOf(space.value))) : space)
      }
      if (serializable) return respond()
      return home.linearizable(limit(deadlineMs), (barrier) => (barrier.ok ? respond() : done(barrier)))
    },
  }
}
