/**
 * The client of an operator's tool. It inspects and changes data, but runs no worker, holds no lock and transfers no
 * object, so a bundler leaves that code out of the console.
 */
import type { World } from '../platform/world/index.ts'
import type { AvailableSpace } from './available/available.ts'
import { createCore, tablesOver, type CoreCalls } from './client.ts'
import type { Codec } from './base/codec.ts'
import type { Bucket } from './objects/types.ts'
import { openAdminQueue, type AdminQueue } from './queue/job-queue.ts'
import type { ClientOptions } from './rpc/index.ts'
import type { ShardedSpace } from './sharded/sharded-space.ts'
import type { TableCalls } from './tables/types.ts'
import { deleteObject } from './objects/single-objects.ts'

export type AdminClient = CoreCalls &
  TableCalls & {
    queue<T>(name: string, codec: Codec<T>): AdminQueue<T>
    availableSpace(name: string): AvailableSpace
    shardedSpace(name: string): ShardedSpace
    /** Only the call of `client.bucket` that transfers no object. */
    bucket(name: string): Pick<Bucket, 'delete'>
    close(): void
  }

export function connectAdminClient(world: World, options: ClientOptions): AdminClient {
  const core = createCore(world, options)
  const { client, environment, time, warnThrottled, lastObserved, transactions } = core
  const { availableSpace, shardedSpace, close } = core
  const host = { world: environment, client, time, warnSparingly: warnThrottled, lastObserved, transactions }
  return {
    ...client,
    ...tablesOver(core),
    queue: (name, codec) => openAdminQueue(host, name, codec),
    availableSpace,
    shardedSpace,
    bucket: (name) => ({ delete: async (key, given = {}) => deleteObject(core.calls.call, name, key, given) }),
    close: () => close([]),
  }
}
