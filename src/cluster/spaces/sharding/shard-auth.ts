/**
 * Authorization for sharded spaces. As in an available space, the catalogue grants permissions to users of `default`.
 * Shard boundaries can reveal keys, so only permitted users see them.
 */
import { EMPTY, failure, type Failure, type GroupId } from '../../../platform/base/index.ts'
import { authorizeValues, spaceNameOf, shardsOfSpace } from '../../../replication/replica/index.ts'
import type { Credentials, Users, Metadata } from '../../member/index.ts'
import type { SpaceRecord, SpaceView } from '../../../protocol/wire/index.ts'
import { createValueUsers, type RefusalOfValues } from '../available-auth.ts'

/** The sharded space's name and permission check, which a shard's gRPC services need. */
export type ShardAuth = { readonly space: string; readonly refusalOf: RefusalOfValues }

type Home = Pick<Metadata, 'spaces' | 'auth' | 'permissionsIn'>

/** Returns the permission check for a shard, or undefined if the catalogue record is not a shard. */
export function shardAuthOf(home: Home, record: SpaceRecord | undefined): ShardAuth | undefined {
  if (record?.part === undefined) return undefined
  const name = spaceNameOf(record)
  return { space: name, refusalOf: refusalIn(home, name, record.part.first) }
}

/**
 * Builds a sharded space's permission check. `first` is the number of its first shard, under which the catalogue stores
 * permissions.
 */
function refusalIn(home: Home, name: string, first: GroupId): RefusalOfValues {
  return (caller, access) => {
    const refusal = authorizeValues(home.auth, caller, { name, permissions: home.permissionsIn(first) }, access)
    if (refusal?.code !== 'permission-denied' || home.spaces().some(({ part }) => part?.first === first)) return refusal
    // A deleted space has no permissions. Report `space-unknown` instead of a denial, so that the client looks for a
    // recreated space.
    return failure('space-unknown', `the space ${name} was deleted`)
  }
}

export interface ShardMapAccess {
  /** An error if the caller may not list the shards of this space. */
  refusal(shards: readonly SpaceRecord[], credentials: Credentials): Failure | undefined
  /** Redacts the shard boundaries of spaces that the caller may not use. */
  withoutSecrets(views: readonly SpaceView[], credentials: Credentials): readonly SpaceView[]
}

export function createShardMapAccess(
  home: Pick<Metadata, 'spaces' | 'auth' | 'permissionsIn' | 'status'>,
  users: Pick<Users, 'callerOf' | 'refusalOfLogin'>,
): ShardMapAccess {
  const isLeaderless = (): boolean => home.status().leader === undefined
  const refusal: ShardMapAccess['refusal'] = ([first], credentials) => {
    const shardAuth = shardAuthOf(home, first)
    return (
      shardAuth && createValueUsers({ users, refusalOf: shardAuth.refusalOf, isLeaderless }).refusal('any', credentials)
    )
  }
  return {
    refusal,
    withoutSecrets(views, credentials) {
      const names = new Set(views.map(({ partOf }) => partOf).filter((name) => name !== ''))
      const secret = new Set(
        Array.from(names).filter((name) => refusal(shardsOfSpace(home.spaces(), name), credentials) !== undefined),
      )
      return views.map((view) => (secret.has(view.partOf) ? { ...view, partStart: EMPTY, partEnd: EMPTY } : view))
    },
  }
}
