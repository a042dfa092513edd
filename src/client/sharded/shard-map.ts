/**
 * The client's cached shard map: each shard's key range and replicas. It is fetched from any server, refreshed every
 * few seconds while in use, and refetched when a shard rejects a key.
 */
import { compareBytes, EMPTY, memoize, refuse } from '../../platform/base/index.ts'
import type { ShardBounds, SpaceView } from '../../protocol/wire/index.ts'
import { SPACES_RESPONSE, SHARDS_REQUEST, SPACE_PATHS } from '../../protocol/wire/index.ts'
import type { Calls, Role, Roles, CallOptions } from '../rpc/index.ts'
import { isTransient } from '../base/wait-scope.ts'

export type Shard = ShardBounds & {
  /** The shard's name on the servers, which is never reused. */
  readonly name: string
  /** The cluster id in the shard's responses. It is unique, even across clusters restored from a backup. */
  readonly clusterId: bigint
  /** Member ids of the shard's leader (0 if unknown) and of its replicas. */
  readonly leader: bigint
  readonly holders: readonly bigint[]
}

export interface ShardMap {
  /** Returns the shard that owns the key, according to the cached shard map. */
  at(key: Uint8Array, options: CallOptions | undefined): Promise<Shard>
  /** Returns the shard that owns the keys just before a range end, which is a zero byte if it is unbounded. */
  before(rangeEnd: Uint8Array, options: CallOptions | undefined): Promise<Shard>
  /** Fetches all shards in key order. Falls back to the cached map if no server responds. */
  all(options: CallOptions | undefined): Promise<readonly Shard[]>
  /** The same after a read barrier: only this proves that a shard does not exist. */
  fetchLinearizable(options: CallOptions | undefined): Promise<readonly Shard[]>
  /** Invalidates the cached shard map, unless it has been refreshed since this shard was looked up. */
  invalidate(shard: Shard): void
  /** Records a split learned from a redirect, which servers may not list yet. */
  learn(parent: Shard, child: Shard): void
  /** Returns each endpoint's role (leader, follower or none) for the shard. */
  rolesOf(name: string): Roles
}

type ChildShard = { readonly parent: string; readonly part: Shard }

const byName = memoize((shards: readonly Shard[]) => new Map(shards.map((shard) => [shard.name, shard])))

const REFRESH_INTERVAL_MS = 3_000
/** The timeout for identifying a server. Shorter than `REFRESH_INTERVAL_MS`, so that handshakes do not overlap. */
const TIMEOUT_MS = 2_000

export function createShardMap({ world, connections, balancer, call }: Calls, space: string): ShardMap {
  let known: readonly Shard[] | undefined
  /** The servers' last shard map, without children learned from redirects. */
  let listed: { readonly shards: readonly Shard[]; readonly fingerprint: number } = { shards: [], fingerprint: 0 }
  let refreshing: Promise<readonly Shard[]> | undefined
  /** True if the shard map may be stale, so the next fetch must ask the servers for an up-to-date one. */
  let isStale = false
  let dueMs: number | undefined
  /** The member id behind each connection, by index. */
  const members: (bigint | undefined)[] = connections.map(() => undefined)
  /** Child shards known only from redirects, by name, each with its parent's name. */
  const children = new Map<string, ChildShard>()
  /** Each endpoint's role (leader, follower or none) by shard name, cached from the shard map. */
  const roles = new Map<string, readonly Role[]>()

  const fetchShards = async (options: CallOptions | undefined, linearizable = false): Promise<readonly Shard[]> => {
    const fresh = isStale || linearizable
    isStale = false
    const before = listed
    // After a shard has rejected a key, do not trust a hash.
    const fingerprint = known === undefined ? 0 : before.fingerprint
    const message = SHARDS_REQUEST.encode({ name: space, fresh, fingerprint, ...(linearizable && { linearizable }) })
    const rpc = { path: SPACE_PATHS.parts, message, writes: false, decode: SPACES_RESPONSE.decode }
    try {
      const response = await call(rpc, options)
      const isUnchanged = fingerprint !== 0 && response.fingerprint === fingerprint
      listed = isUnchanged ? before : { shards: shardsOf(response.spaces), fingerprint: response.fingerprint ?? 0 }
      known = withChildren(listed.shards, children)
    } catch (error) {
      isStale ||= fresh
      throw error
    }
    roles.clear()
    return known
  }
  /** Fetches the shard map. Concurrent callers share one request; if it fails, each retries with its own deadline. */
  const refresh = async (options: CallOptions | undefined): Promise<readonly Shard[]> => {
    const shared = refreshing
    if (shared !== undefined) return shared.catch(async () => fetchShards(options))
    refreshing = fetchShards(options)
    try {
      return await refreshing
    } finally {
      refreshing = undefined
    }
  }

  /** Records the member id behind each healthy connection. */
  const connectToEndpoints = (): void => {
    const deadlineMs = world.clock.monotonicMs() + TIMEOUT_MS
    for (const [serverIndex, connection] of connections.entries()) {
      if (balancer.healthy[serverIndex] !== true) continue
      connection.ensureHandshake(deadlineMs, (server) => {
        if (members[serverIndex] === server?.memberId) return
        members[serverIndex] = server?.memberId
        roles.clear()
      })
    }
  }

  /**
   * Refreshes the shard map if due, but not on the first call, so that a one-shot program need not connect to every
   * server.
   */
  const refreshIfDue = (): boolean => {
    const nowMs = world.clock.monotonicMs()
    const isFirst = dueMs === undefined
    dueMs ??= nowMs
    if (isFirst || nowMs < dueMs) return false
    dueMs = nowMs + REFRESH_INTERVAL_MS
    connectToEndpoints()
    refresh(undefined).catch(() => undefined)
    return true
  }

  /**
   * Fetches a fresh shard map, since a watch fails on a shard that no longer exists. Uses the cached map in an outage.
   */
  const all = async (options: CallOptions | undefined): Promise<readonly Shard[]> => {
    try {
      isStale = true
      return await refresh(options)
    } catch (error) {
      if (known === undefined || !isTransient(error)) throw error
      return known
    }
  }

  const shardNamed = (name: string): Shard | undefined => known && byName(known).get(name)
  const rolesIn = (name: string): readonly Role[] => members.map((member) => roleOf(shardNamed(name), member))

  return {
    all,
    fetchLinearizable: async (options) => fetchShards(options, true),
    async at(key, options) {
      const shards = known ?? (await refresh(options))
      return shards[indexOfKey(shards, key)] ?? nothing(space)
    },
    async before(rangeEnd, options) {
      const shards = known ?? (await refresh(options))
      const isUnbounded = rangeEnd.length === 1 && rangeEnd[0] === 0
      return shards.findLast(({ start }) => isUnbounded || compareBytes(start, rangeEnd) < 0) ?? nothing(space)
    },
    invalidate(shard) {
      if (shardNamed(shard.name) !== shard) return
      known = undefined
      isStale = true
      roles.clear()
    },
    learn(parent, child) {
      children.set(child.name, { parent: parent.name, part: child })
      if (known === undefined) return
      known = withChildren(known, new Map(children))
      roles.clear()
    },
    rolesOf(name) {
      return {
        get known() {
          const found = roles.get(name) ?? rolesIn(name)
          roles.set(name, found)
          return found
        },
        leader: () => shardNamed(name)?.leader || undefined,
        refresh: refreshIfDue,
      }
    },
  }
}

/** The index of the last shard that starts at or before the key. */
function indexOfKey(shards: readonly Shard[], key: Uint8Array): number {
  let [low, high] = [0, shards.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareBytes((shards[middle] as Shard).start, key) <= 0) low = middle + 1
    else high = middle
  }
  return low - 1
}

function roleOf(shard: Shard | undefined, member: bigint | undefined): Role {
  if (shard === undefined || member === undefined) return undefined
  if (shard.leader === member) return 'leads'
  return shard.holders.includes(member) ? 'follows' : 'none'
}

/** Builds the shard map. Each shard ends where the next starts, since its listed end key may predate a split. */
function shardsOf(views: readonly SpaceView[]): readonly Shard[] {
  return views.map((view, at) => ({ ...shardOf(view), end: views[at + 1]?.partStart ?? EMPTY }))
}

export function shardOf({ name, clusterId, leader, copies, partStart: start, partEnd: end }: SpaceView): Shard {
  const holders = copies.flatMap(({ memberId, state }) => (state === '' ? [memberId] : []))
  return { name, clusterId, start, end, leader, holders }
}

/**
 * Adds child shards known only from redirects to the shard map, each taking the upper end of its parent's range.
 * Removes from `children` those that servers now list or whose parent is gone.
 */
function withChildren(listed: readonly Shard[], children: Map<string, ChildShard>): readonly Shard[] {
  let shards = listed
  for (const [name, { parent, part: shard }] of children) {
    if (shards.some((candidate) => candidate.name === name) || !shards.some((candidate) => candidate.name === parent)) {
      children.delete(name)
      continue
    }
    const at = indexOfKey(shards, shard.start)
    const before = shards[at]
    if (before === undefined || compareBytes(before.start, shard.start) === 0) continue
    const both = [
      { ...before, end: shard.start },
      { ...shard, end: before.end },
    ]
    shards = shards.toSpliced(at, 1, ...both)
  }
  return shards
}

function nothing(space: string): never {
  refuse('protocol-error', `the servers report no shards of the space ${space}`)
}
