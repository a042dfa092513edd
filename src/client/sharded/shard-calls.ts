/**
 * Calls to one shard of a sharded space. Shards share the client's connections, auth token and server health, but each
 * has its own sessions, because a shard deduplicates only its own writes.
 */
import { EMPTY, type Result } from '../../platform/base/index.ts'
import { GRPC_STATUS, type Metadata } from '../../protocol/http/index.ts'
import { DESCRIBE_RESPONSE, DESCRIBE_PATH, SPACE_METADATA, type DescribeResponse } from '../../protocol/wire/index.ts'
import {
  createReplicaRouting,
  classifyStatus,
  type Calls,
  type UnaryRequest,
  type CallResult,
  type ServerConnection,
  type Roles,
} from '../rpc/index.ts'

/** The shard's cached `Describe` response, which is the same from every server except for the log position. */
type KnownShard = { server: DescribeResponse | undefined }

export function callsOfShard(calls: Calls, name: string, roles: Roles): Calls {
  const knownShard: KnownShard = { server: undefined }
  const address = (shared: ServerConnection): ServerConnection => connectionTo(shared, name, knownShard)
  const connections = calls.connections.map(address)
  const { world, balancer, resendWrites } = calls
  const group = { connections, balancer, resendWrites, roles }
  const routing = connections.length < 2 ? undefined : createReplicaRouting(world, group)
  return calls.over(connections, calls.direct?.over(routing, { ...group, address }) ?? routing)
}

/** Wraps a shared connection so that its calls are addressed to one shard. */
function connectionTo(shared: ServerConnection, name: string, knownShard: KnownShard): ServerConnection {
  const inShard = (metadata: Metadata): Metadata => new Map([...metadata, [SPACE_METADATA, name]])

  const send = (request: UnaryRequest, done: (ended: CallResult) => void): (() => boolean) =>
    shared.call(
      {
        ...request,
        metadata(server) {
          // Never send a shard's call to a non-Skein server, which would run it in its only keyspace.
          const metadata = server === undefined ? undefined : request.metadata(knownShard.server)
          return metadata && inShard(metadata)
        },
      },
      done,
    )

  /** Sends `Describe` to the shard before the first call, because a write's session id must identify the shard. */
  const handshakeThenSend = (request: UnaryRequest, done: (ended: CallResult) => void): (() => boolean) => {
    let withdraw = (): boolean => false
    let isWithdrawn = false
    const describeRequest = { ...request, path: DESCRIBE_PATH, message: EMPTY, metadata: () => NOTHING }
    const cancel = send(describeRequest, (ended) => {
      if (isWithdrawn) return
      const description = describedBy(ended)
      // The preliminary `Describe` RPC failed. The application's call was never sent, so it certainly had no effect.
      if (description?.ok !== true) return done({ ...ended, outcome: unsent(ended) })
      knownShard.server = description.value
      withdraw = send(request, done)
    })
    return () => {
      isWithdrawn = true
      cancel()
      return withdraw()
    }
  }

  return {
    address: shared.address,
    call: (request, done) => (knownShard.server === undefined ? handshakeThenSend(request, done) : send(request, done)),
    stream: (request, opened, handlers) =>
      shared.stream({ ...request, metadata: inShard(request.metadata) }, opened, handlers),
    ensureHandshake: shared.ensureHandshake,
    resetHandshake: () => void (knownShard.server = undefined),
    close: () => undefined,
  }
}

const NOTHING: ReadonlyMap<string, string> = new Map()

function describedBy({ status, message }: CallResult): Result<DescribeResponse> | undefined {
  return status.code === GRPC_STATUS.ok ? DESCRIBE_RESPONSE.decode(message ?? EMPTY) : undefined
}

function unsent({ outcome, status }: CallResult): CallResult['outcome'] {
  return outcome === 'answered' && classifyStatus(status).isCertain ? outcome : 'not-processed'
}
