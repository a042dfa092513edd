/** skein.v1.Shards: the steps and queries of snapshots and transactions across shards. Only shards serve them. */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { SHARD_PATHS, SHARD_QUERY, SHARD_STEP, type ShardStep } from '../../protocol/wire/index.ts'
import type { Call, UnaryHandler } from '../listener/index.ts'
import { rejectCall, sessionOf } from './call.ts'
import { costOfTxn } from './quota-cost.ts'
import { checkRequestSize } from './request-size.ts'

export type CrossShardAccess = {
  /** Calls `serve` if the caller has these permissions on the space, and rejects the call otherwise. */
  readonly asUser: (needed: readonly ('read' | 'write')[], call: Call, serve: () => void) => void
  readonly isServer: (token: string | undefined) => boolean
}

const SERVERS_ONLY: Failure = failure('permission-denied', 'only the servers of the cluster resolve transactions')
const NO_SHARD: Failure = failure('space-kind', 'this space is not a shard')

/** Clients send `prepare`, which in the log locks only single keys. */
function asLogged(step: ShardStep): ShardStep {
  return step.type === 'prepare' ? { ...step, type: 'preparePartitions' } : step
}

export function crossShardHandlers(
  requests: Requests,
  { asUser, isServer }: CrossShardAccess,
): ReadonlyMap<string, UnaryHandler> {
  const asServer = (call: Call, serve: () => void): void =>
    isServer(call.metadata.get('token')) ? serve() : rejectCall(call, SERVERS_ONLY)

  const step: UnaryHandler = (bytes, call) => {
    const tooLarge = checkRequestSize(bytes.length, {})
    if (tooLarge !== undefined) return rejectCall(call, tooLarge)
    const decoded = SHARD_STEP.decode(bytes)
    if (!decoded.ok) return rejectCall(call, decoded.error)
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    const request = asLogged(decoded.value)
    // Charged when the keys are locked, because a committed transaction must complete even in a full shard.
    const costBytes = 'request' in request ? costOfTxn(request.request, requests) : 0
    const write = {
      kind: 'crossShard',
      caller: call,
      bytes: request === decoded.value ? bytes : SHARD_STEP.encode(request),
      session: session.value,
      costBytes,
      deadlineMs: call.deadlineMs,
    } as const
    const propose = (): void =>
      requests.write(write, (result) =>
        result.ok ? call.respond([result.value.body]) : rejectCall(call, result.error),
      )
    if (request.type === 'resolve') return asServer(call, propose)
    if (request.type === 'forget' || decoded.value.type === 'preparePartitions') return rejectCall(call, SERVERS_ONLY)
    return asUser(['read', 'write'], call, propose)
  }

  const query: UnaryHandler = (bytes, call) => {
    const decoded = SHARD_QUERY.decode(bytes)
    if (!decoded.ok) return rejectCall(call, decoded.error)
    const { queryShard } = requests
    if (queryShard === undefined) return rejectCall(call, NO_SHARD)
    const serve = (): void =>
      queryShard(decoded.value, call.deadlineMs, (result) =>
        result.ok ? call.respond([result.value]) : rejectCall(call, result.error),
      )
    return decoded.value.type === 'inquire' ? asServer(call, serve) : asUser(['read'], call, serve)
  }

  return new Map([
    [SHARD_PATHS.step, step],
    [SHARD_PATHS.query, query],
  ])
}
