/** Creates sharded spaces and lists their shards. Each shard is a Raft group, like a strong space. */
import type { Done, Failure, MemberId, Result } from '../../../platform/base/index.ts'
import { compareBytes, err, failure, ok, text, crc32, memoize, utf8 } from '../../../platform/base/index.ts'
import { isOpenShard, shardsOfSpace } from '../../../replication/replica/index.ts'
import type { Credentials, Metadata } from '../../member/index.ts'
import {
  boundsBetween,
  partitionKeyOf,
  isValidSplitKey,
  MAX_SPLIT_KEY_BYTES,
  MAX_INITIAL_SHARDS,
  type ClientSession,
  type CreateShardedRequest,
  type NewShard,
  type ShardsRequest,
  type SpaceReplica,
  type SpaceRecord,
  type SpacesResponse,
  type SpaceView,
} from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { retryPlacement, type ChangeCatalogue } from '../placement-requests.ts'
import { createPlacer, type PlacementServer } from '../../placement/index.ts'
import type { ReplicaLocations } from '../replica-locations.ts'
import { notShardedError } from './split-requests.ts'
import type { ShardMapAccess } from './shard-auth.ts'

export interface ShardedSpaces {
  /**
   * Creates a sharded space, pre-split at the given keys, and returns its shards. Errors: space-exists,
   * too-many-spaces, invalid-request, unimplemented, and those of any write.
   */
  createSharded(
    request: CreateShardedRequest,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<readonly SpaceView[]>,
  ): void
  /**
   * Lists a space's shards in key order. A `fresh` request falls back to the local catalogue if no leader is reachable,
   * as shards work without the home group. Errors: space-unknown, space-kind, permission-denied, and those of a read.
   */
  parts(
    request: ShardsRequest,
    credentials: Credentials,
    deadlineMs: number,
    done: Done<Omit<SpacesResponse, 'drained'>>,
  ): void
}

export type ShardedSpacesContext = {
  readonly home: Pick<Metadata, 'spaces' | 'linearizable'>
  readonly served: Pick<ReplicaLocations, 'leaderOf' | 'version'>
  readonly clock: Pick<World['clock'], 'monotonicMs'>
  readonly readers: Pick<ShardMapAccess, 'refusal'>
  /** Caps a deadline by the server's request timeout. */
  readonly limit: (deadlineMs: number) => number
  readonly change: ChangeCatalogue
  readonly awaitFenced: (name: string, deadlineMs: number, done: Done<void>) => void
  readonly sites: () => readonly PlacementServer[]
  readonly newReplicaId: () => MemberId
  readonly viewOf: (record: SpaceRecord) => SpaceView
  /** Validates a new space's name and replication factor. */
  readonly checkNewSpace: (name: string, copies: number) => Result<never> | undefined
}

/** Maximum wait for a linearizable read of the catalogue when this server already knows the space's shards. */
const FRESH_MS = 1_000

export function createShardedSpaces(context: ShardedSpacesContext): ShardedSpaces {
  const { home, limit, change, viewOf, readers, clock, served } = context

  const recordsOf = (name: string): readonly SpaceRecord[] => shardsOfSpace(home.spaces(), name).filter(isOpenShard)
  const viewsOf = (parts: readonly SpaceRecord[]): readonly SpaceView[] =>
    parts.map(viewOf).sort((a, b) => compareBytes(a.partStart, b.partStart))
  const refusalOf = (name: string, credentials: Credentials): Failure | undefined => {
    const shards = shardsOfSpace(home.spaces(), name)
    return shards.length === 0 ? notShardedError(name, home.spaces()) : readers.refusal(shards, credentials)
  }
  /** Every active client polls the shard map, so its fingerprint is computed only after a change. */
  const cacheOf = memoize(() => ({ version: -1, fingerprint: 0 }))
  const localShardMap = (request: ShardsRequest, credentials: Credentials): Result<Omit<SpacesResponse, 'drained'>> => {
    const refusal = refusalOf(request.name, credentials)
    if (refusal !== undefined) return err(refusal)
    const cache = cacheOf(shardsOfSpace(home.spaces(), request.name))
    if (cache.version !== served.version()) cache.fingerprint = fingerprintOf(recordsOf(request.name), served)
    cache.version = served.version()
    const { fingerprint } = cache
    return ok({ spaces: fingerprint === request.fingerprint ? [] : viewsOf(recordsOf(request.name)), fingerprint })
  }

  return {
    createSharded({ name, copies, cuts }, session, deadlineMs, done) {
      const refusal = context.checkNewSpace(name, copies) ?? validateSplitKeys(cuts)
      if (refusal !== undefined) return done(refusal)
      const attempt = (callback: typeof done): void =>
        context.awaitFenced(name, deadlineMs, (barrier) => {
          if (!barrier.ok) return callback(barrier)
          const parts = placeShards(context, copies, cuts)
          if (!parts.ok) return callback(parts)
          return change({ type: 'createWide', name, parts: parts.value }, session, deadlineMs, (created) =>
            callback(created.ok ? ok(viewsOf(recordsOf(name))) : created),
          )
        })
      return retryPlacement(attempt, done)
    },
    parts(request, credentials, deadlineMs, done) {
      const isKnown = refusalOf(request.name, credentials) === undefined
      if (isKnown && !request.fresh) return done(localShardMap(request, credentials))
      const mayBeStale = isKnown && request.linearizable !== true
      // If the local lookup failed, wait the full deadline for a linearizable read: the space or permission may be too
      // new for the local catalogue.
      const untilMs = mayBeStale ? Math.min(limit(deadlineMs), clock.monotonicMs() + FRESH_MS) : limit(deadlineMs)
      return home.linearizable(untilMs, (confirmed) =>
        done(confirmed.ok || mayBeStale ? localShardMap(request, credentials) : confirmed),
      )
    },
  }
}

/**
 * Hashes what clients route by. Bounds follow from the set of open shards, and a record's version covers its replicas.
 * Replica ids are random, which tells apart clusters with equal histories.
 */
function fingerprintOf(shards: readonly SpaceRecord[], served: ShardedSpacesContext['served']): number {
  const lines = shards.map((shard) => `${shard.number} ${shard.founders[0]} ${shard.version} ${served.leaderOf(shard)}`)
  return crc32(utf8(lines.join())) + 1
}

export function shardedSpaceError(name: string): Failure {
  const usage = `client.space(${JSON.stringify(name)}, { kind: 'sharded' })`
  return failure('space-kind', `the space ${name} is sharded, which this call does not support; open it as ${usage}`)
}

/** Places the new shards, counting those already placed so that they spread evenly. */
function placeShards(
  { home, sites, newReplicaId }: ShardedSpacesContext,
  wanted: number,
  splitKeys: readonly Uint8Array[],
): Result<readonly NewShard[]> {
  const parts: NewShard[] = []
  const placeNext = createPlacer(sites(), home.spaces())
  for (const bounds of boundsBetween(splitKeys)) {
    const copies = placeNext(wanted).map((server): SpaceReplica => ({
      id: newReplicaId(),
      server,
      state: 'stays',
      reason: 'created',
    }))
    if (copies.length === 0) return err(failure('config-change-refused', NO_SERVER))
    parts.push({ ...bounds, wanted, copies })
  }
  return ok(parts)
}

export const NO_SERVER =
  'no server can take a replica: each is drained, about to leave or still joining (skein member undrain NAME lets a server take replicas again)'

function validateSplitKeys(splitKeys: readonly Uint8Array[]): Result<never> | undefined {
  const refuse = (message: string): Result<never> => err(failure('invalid-request', message))
  if (splitKeys.length >= MAX_INITIAL_SHARDS)
    return refuse(`a sharded space begins with at most ${MAX_INITIAL_SHARDS} shards, not ${splitKeys.length + 1}`)
  for (const [index, splitKey] of splitKeys.entries()) {
    const quotedKey = JSON.stringify(text(splitKey))
    if (splitKey.length === 0) return refuse('a shard cannot begin at an empty key')
    if (splitKey.length > MAX_SPLIT_KEY_BYTES)
      return refuse(`a shard cannot begin at a key of ${splitKey.length} bytes, the limit is ${MAX_SPLIT_KEY_BYTES}`)
    if (!isValidSplitKey(splitKey))
      return refuse(
        `${quotedKey} is inside the partition key ${JSON.stringify(text(partitionKeyOf(splitKey)))}, which must stay in one shard`,
      )
    const before = splitKeys[index - 1]
    if (before !== undefined && compareBytes(before, splitKey) >= 0)
      return refuse(`the split keys must be in ascending order, and ${quotedKey} is not`)
  }
  return undefined
}
