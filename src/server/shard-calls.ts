/** Lets a shard's leader call other shards. The calls are routed and forwarded like those of clients. */
import { createInnerCalls } from '../api/etcd/index.ts'
import { classifyStatus } from '../client/rpc/index.ts'
import type { CallShard, Spaces } from '../cluster/spaces/index.ts'
import { err, failure, ok } from '../platform/base/index.ts'
import type { World } from '../platform/world/index.ts'
import { SPACE_METADATA } from '../protocol/wire/index.ts'
import type { SpaceServices } from './space-lookup.ts'

export function createShardCalls(world: World, spaces: Pick<Spaces, 'serverToken'>, routes: SpaceServices): CallShard {
  const calls = createInnerCalls(world, routes)
  return ({ shard, path, message, deadlineMs }, done) => {
    const metadata = new Map([
      [SPACE_METADATA, shard],
      ['token', spaces.serverToken()],
    ])
    calls.ask({ metadata, commonName: undefined, deadlineMs, cancelled: false }, path, message, {
      decode: (bytes) => ok(bytes),
      done: (bytes) => done(ok(bytes)),
      fail: (status) => done(err(failure(classifyStatus(status).code, status.message))),
    })
  }
}
