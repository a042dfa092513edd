/** Connects the users of a space to a member's keys, clocks and password checks. */
import type { ClusterId } from '../../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../../protocol/wire/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { ServedSpace } from '../served-space.ts'
import { createJwtTokens } from './jwt.ts'
import { createSpaceUsers, sharedTokens, type SpaceUsers } from './space-users.ts'
import { createTokens, TOKEN_TTL_MS, type Tokens } from './tokens.ts'
import { createUsers, type Users, type UsersContext } from './users.ts'

type OpenedUsers = {
  readonly users: Users & Partial<SpaceUsers>
  readonly clusterUsers: Users
  /** Subscribes to every change that can end a permission in the space. */
  readonly onAuth: Replica['onAuth']
}

function openTokens(member: MemberState, generation: ClusterId): Tokens {
  const { options, jwt, identity, clocks } = member
  const clock = { ...clocks.agreed.clock, readings: clocks.readings }
  const issuer = { identity: () => member.metadata()?.clusterIdentity()?.id }
  const simple = createTokens(clock, member.keys, generation, options.authTokenTtlMs ?? TOKEN_TTL_MS, issuer)
  const space = generation === identity.current.cluster ? undefined : generation
  return jwt === undefined ? simple : createJwtTokens(clock, jwt, space, simple, issuer)
}

const limitOf =
  ({ world, settings }: MemberState): UsersContext['limit'] =>
  (deadlineMs) =>
    Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)

const usersOf = (member: MemberState, replica: UsersContext['replica'], tokens: Tokens): Users =>
  createUsers({ replica, tokens, passwords: member.passwords, limit: limitOf(member) })

export function openUsers(member: MemberState, replica: UsersContext['replica'], generation: ClusterId): Users {
  return usersOf(member, replica, openTokens(member, generation))
}

export function openSpaceUsers(member: MemberState, space: ServedSpace, home: Metadata): OpenedUsers {
  const { name, replica, clusterId, hasFullPartitionKey } = space
  const ownTokens = openTokens(member, clusterId)
  const own = usersOf(member, replica, ownTokens)
  const onOwnAuth: Replica['onAuth'] = (listener) => replica.onAuth(listener)
  if (replica === home) return { users: own, clusterUsers: own, onAuth: onOwnAuth }
  const clusterTokens = openTokens(member, member.identity.current.cluster)
  const clusterUsers = usersOf(member, home, clusterTokens)
  // A shard's services authorize its calls, and only servers reach the object metadata.
  const isGuardedElsewhere = hasFullPartitionKey !== undefined || name === OBJECT_METADATA_SPACE
  if (isGuardedElsewhere) return { users: own, clusterUsers, onAuth: onOwnAuth }
  const shared = usersOf(member, home, sharedTokens(clusterTokens, ownTokens))
  return {
    users: createSpaceUsers({ name, replica, home, own, shared, limit: limitOf(member) }),
    clusterUsers,
    onAuth(listener) {
      const stopOwn = replica.onAuth(listener)
      member.permissionListeners.add(listener)
      return () => {
        stopOwn()
        member.permissionListeners.delete(listener)
      }
    },
  }
}
