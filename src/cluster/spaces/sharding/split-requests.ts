/** Handles shard split requests. The shard's leader carries out the split (split-driver.ts). */
import { compareBytes, err, failure, type MemberId } from '../../../platform/base/index.ts'
import { isOpenShard, spaceNameOf } from '../../../replication/replica/index.ts'
import type { Metadata } from '../../member/index.ts'
import type {
  ClientSession,
  SplitReason,
  SplitSpaceRequest,
  SpaceReplica,
  SpaceRecord,
} from '../../../protocol/wire/index.ts'
import { MAX_SPLIT_KEY_BYTES } from '../../../protocol/wire/index.ts'
import { retryPlacement, type ChangeCatalogue } from '../placement-requests.ts'

export interface ShardSplits {
  /**
   * Starts splitting the shard that contains `at`, and returns the child shard, which gets the keys from there on.
   * `why` is omitted for manual splits. Errors: space-unknown, space-kind, invalid-request, config-change-refused,
   * too-many-spaces, unimplemented, and those of any write.
   */
  cut(
    request: SplitSpaceRequest & { readonly why?: SplitReason },
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Parameters<ChangeCatalogue>[3],
  ): void
}

export type ShardSplitsContext = {
  readonly home: Pick<Metadata, 'spaces' | 'linearizable'>
  readonly limit: (deadlineMs: number) => number
  readonly change: ChangeCatalogue
  readonly newReplicaId: () => MemberId
}

export function createShardSplits({ home, limit, change, newReplicaId }: ShardSplitsContext): ShardSplits {
  return {
    cut({ name, at, why }, session, deadlineMs, done) {
      if (at.length === 0 || at.length > MAX_SPLIT_KEY_BYTES)
        return done(
          err(
            failure(
              'invalid-request',
              `a shard cannot begin at a key of ${at.length} bytes: a split key has 1 to ${MAX_SPLIT_KEY_BYTES}`,
            ),
          ),
        )
      const attempt = (callback: typeof done): void =>
        home.linearizable(limit(deadlineMs), (barrier) => {
          if (!barrier.ok) return callback(barrier)
          const parent = shardContaining(home.spaces(), name, at)
          if (parent === undefined) return callback(err(notShardedError(name, home.spaces())))
          const { number, version, wanted } = parent
          const copies = parent.copies.map(({ server }): SpaceReplica => ({
            id: newReplicaId(),
            server,
            state: 'stays',
            reason: why ?? 'created',
          }))
          return change({ type: 'cut', number, version, at, wanted, copies }, session, deadlineMs, callback)
        })
      return retryPlacement(attempt, done)
    },
  }
}

/** The shard that contains the key. */
function shardContaining(spaces: readonly SpaceRecord[], name: string, key: Uint8Array): SpaceRecord | undefined {
  const startOf = ({ part }: SpaceRecord): Uint8Array => part?.start ?? key
  return spaces
    .filter((space) => isOpenShard(space) && spaceNameOf(space) === name && compareBytes(startOf(space), key) <= 0)
    .sort((a, b) => compareBytes(startOf(b), startOf(a)))[0]
}

/** The error for a name that is not a sharded space. */
export function notShardedError(name: string, spaces: readonly SpaceRecord[]): ReturnType<typeof failure> {
  const isUnsharded = name === 'default' || spaces.some((space) => space.name === name)
  if (isUnsharded) return failure('space-kind', `the space ${name} is not sharded`)
  return failure('space-unknown', `there is no space ${JSON.stringify(name)}`)
}
