/**
 * Lets the thread that embeds this server read a space directly. A grant names the keys that one caller may read. It lasts
 * as long as the replica's share, which ends with the batch that changes any user, role or permission.
 */
import type { Timer } from '../../../platform/world/index.ts'
import { keyRange, type KeyRanges, type Replica } from '../../../replication/replica/index.ts'
import type { Share } from '../../../storage/engine/index.ts'
import type { MemberState } from '../member.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { ServedSpace } from '../served-space.ts'
import type { Credentials, Users } from '../users/users.ts'
import type { GrantReads, GrantRequest, ReadGrant } from './read-grant-types.ts'

type Shared = Pick<ReadGrant, 'shareId' | 'readCount'> & { readonly share: Share }

/** With fewer reads in a period, writes are no longer repeated in shared memory, and that is freed. */
const MIN_READS = 8
const PERIOD_MS = 10_000
/** Of the size of the server's table cache. The reader caches only small tables. */
const READER_CACHE_SHARE = 1 / 4

const ZERO = Uint8Array.of(0)

/** It only proposes ranges. The check of every read by the server decides on each. */
function readableKeys(replica: Replica, users: Users, by: Credentials): KeyRanges {
  if (users.refusalOfRead(by, { key: ZERO, rangeEnd: ZERO }) === undefined) return [keyRange(ZERO, ZERO)]
  const caller = users.callerOf(by)
  const user = caller.ok && caller.value !== undefined ? replica.auth.user(caller.value.name) : undefined
  const ranges = user === undefined ? [] : replica.auth.permissionsOf(user).read
  return ranges
    .filter(({ start, end }) => users.refusalOfRead(by, { key: start, rangeEnd: end ?? ZERO }) === undefined)
    .map(({ start, end }) => ({ start: new Uint8Array(start), end: end && new Uint8Array(end) }))
}

/** Returns a check for whether all permissions in the space are still as they are now. */
function watchPermissions(replica: Replica, home: Metadata): () => boolean {
  const [auth, homeAuth, spaces] = [replica.auth, home.auth, home.spaces()]
  const [changes, homeChanges] = [auth.changes, homeAuth.changes]
  const isOwnUnchanged = (): boolean => replica.auth === auth && auth.changes === changes
  if (replica === home) return isOwnUnchanged
  // The catalogue has the permissions of shared users, and says whether the space still exists.
  return () =>
    isOwnUnchanged() && home.auth === homeAuth && homeAuth.changes === homeChanges && home.spaces() === spaces
}

export function createReadGrants(
  { world, self, tableCache }: MemberState,
  { replica, space, clusterId }: ServedSpace,
  home: Metadata,
  users: Users,
): GrantReads {
  let shared: Shared | undefined

  const begin = ({ shareId, onEnd }: GrantRequest): Shared | undefined => {
    const memory = world.sharedMemory
    if (memory === undefined) return undefined
    const readCount = new Int32Array(memory.allocate(4))
    const isPermitted = watchPermissions(replica, home)
    let timer: Timer | undefined
    const share = replica.share({
      isValid: isPermitted,
      onEnd() {
        timer?.cancel()
        shared = undefined
        onEnd()
      },
    })
    if (share === undefined) return undefined
    const checkLater = (): void => {
      timer = world.clock.setTimer(PERIOD_MS, () =>
        memory.exchange(readCount, 0, 0) < MIN_READS ? share.end() : checkLater(),
      )
    }
    checkLater()
    return { share, shareId, readCount }
  }

  return (request) => {
    // A data server learns of permissions by a feed, and not in a batch.
    const hasHomeReplica = 'share' in home
    const readable = hasHomeReplica ? readableKeys(replica, users, request.by) : []
    if (readable.length === 0) return undefined
    shared ??= begin(request)
    if (shared === undefined) return undefined
    const { share, ...rest } = shared
    const hasUsers = replica.auth.isEnabled || home.auth.isEnabled
    const tableCacheBytes = READER_CACHE_SHARE * tableCache.budget.limitBytes
    return { ...rest, location: share.location, space, clusterId, memberId: self, readable, hasUsers, tableCacheBytes }
  }
}
