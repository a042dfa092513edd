/**
 * Forwards a space's calls to servers that have a replica. Metadata is kept, so sessions, users and deadlines apply
 * there too. A forwarded call is marked and never forwarded again. A server without a replica rejects it with no
 * effect, and the next one is tried.
 */
import { failure, EMPTY } from '../platform/base/index.ts'
import type { CallResult, OpenStream } from '../client/rpc/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import type { Call } from '../api/listener/index.ts'
import type { Traffic } from '../cluster/member/index.ts'
import type { Spaces } from '../cluster/spaces/index.ts'
import { CALL_EFFECTS, FORWARDED_METADATA, RELAY_METADATA } from '../protocol/wire/index.ts'
import { GRPC_STATUS, type GrpcStatus, type Metadata } from '../protocol/http/index.ts'
import type { Address, Clock } from '../platform/world/index.ts'
import { RANGE_STREAM_PATH } from '../protocol/etcd/index.ts'
import type { Pool } from './connection-pool.ts'
import { relayRange } from './range-relay.ts'
import type { ForwardCallbacks } from './stream-route.ts'
import { trackUnresponsiveServers, type UnresponsiveServers } from './unresponsive-servers.ts'

const RANGE_PATH = '/etcdserverpb.KV/Range'

/** Maximum time that a call waits for a server with a replica of its space. */
export const ROUTE_TIMEOUT_MS = 7_000

/**
 * Builds the metadata for a forwarded call. The target server cannot see the client certificate, so a signed token
 * asserts its common name.
 */
export function vouchedMetadata(
  spaces: Pick<Spaces, 'vouchFor'>,
  { metadata, commonName }: Pick<Call, 'metadata' | 'commonName'>,
  name: string,
): Metadata {
  // The certificate on a forwarded call is a server's.
  if (commonName === undefined || commonName === '' || metadata.has(FORWARDED_METADATA)) return metadata
  if (metadata.has('token') || metadata.has('authorization')) return metadata
  const token = spaces.vouchFor(commonName, name)
  return token === undefined ? metadata : new Map([...metadata, ['token', token]])
}

type ForwardedCall = { readonly path: string; readonly metadata: Metadata; readonly untilMs: number }

export interface Forwarder extends Pick<UnresponsiveServers, 'rank'> {
  /** Forwards a unary call, trying the servers as `rank` orders them. Calls `onNoReplica` if none has a replica. */
  unary(
    request: ForwardedCall & {
      readonly call: Call
      readonly message: Uint8Array
      readonly servers: readonly Address[]
    },
    onNoReplica: () => void,
  ): void
  /** Opens a stream to one server. Returns a cancel function. */
  stream(
    request: ForwardedCall & { readonly server: Address },
    opened: (stream: OpenStream) => void,
    callbacks: ForwardCallbacks,
  ): () => void
  close(): void
}

export function createForwarder(
  clock: Clock,
  pool: Pool,
  traffic: Pick<Traffic, 'relay' | 'send'>,
  isDown: (server: Address) => boolean,
): Forwarder {
  const markForwarded = (metadata: Metadata): Metadata => new Map([...metadata, [FORWARDED_METADATA, '1']])
  const unresponsive = trackUnresponsiveServers(clock, pool, isDown)

  const forwarder: Forwarder = {
    rank: (servers) => unresponsive.rank(servers),
    unary({ path, servers: candidates, message, call, metadata: callerMetadata, untilMs }, onNoReplica) {
      const servers = unresponsive.rank(candidates)
      const mayRelay = path === RANGE_PATH && call.respondInSlices !== undefined
      const metadata = markForwarded(mayRelay ? new Map([...callerMetadata, [RELAY_METADATA, '1']]) : callerMetadata)
      const effect = CALL_EFFECTS.get(path)
      const isRead = effect === 'read'
      const isRetryable = isRead || (effect === 'session' && call.metadata.has('skein-session'))
      /**
       * The status to return if no server succeeds. Set once a write may have taken effect, since a later rejection
       * says nothing about that attempt.
       */
      let pendingStatus: GrpcStatus | undefined
      const tryServer = (index: number): void => {
        const server = servers[index]
        if (call.cancelled) return
        if (server === undefined) return pendingStatus === undefined ? onNoReplica() : call.fail(pendingStatus)
        traffic.relay(message.length)
        const { connection, release } = pool.borrow(server)
        connection.call({ path, metadata: () => metadata, message, deadlineMs: untilMs }, (result) => {
          release()
          traffic.send(result.message?.length ?? 0)
          const { status, outcome } = result
          unresponsive.observe(server, outcome === 'answered')
          // On a `stale` error, try the next replica, which may be fresh enough. If none is, the client gets this
          // error.
          if (codeOf(result) === 'stale') pendingStatus ??= status
          if (shouldTryElsewhere(result)) return tryServer(index + 1)
          if (mayRelay && codeOf(result) === 'request-too-large') {
            const request = { path: RANGE_STREAM_PATH, server, metadata, untilMs }
            return relayRange({
              call,
              message,
              open: (opened, callbacks) => forwarder.stream(request, opened, callbacks),
              refusal: status,
              onElsewhere: () => tryServer(index + 1),
            })
          }
          if (outcome === 'unknown' && !isRead) pendingStatus ??= toStatus(unknownOutcome(server, status))
          if (outcome === 'unknown' && isRetryable) return tryServer(index + 1)
          return status.code === GRPC_STATUS.ok
            ? call.respond([result.message ?? EMPTY])
            : call.fail(pendingStatus ?? status)
        })
      }
      tryServer(0)
    },
    stream({ path, server, metadata, untilMs }, opened, callbacks) {
      let hasResponded = false
      let isClosed = false
      const { connection, release } = pool.borrow(server)
      const cancel = connection.stream({ path, metadata: markForwarded(metadata), deadlineMs: untilMs }, opened, {
        onMessage(message) {
          hasResponded = true
          traffic.relay(message.length)
          callbacks.onMessage(message)
        },
        onWritable: callbacks.onWritable,
        onEnd(result) {
          isClosed = true
          release()
          unresponsive.observe(server, result.outcome === 'answered')
          if (!hasResponded && shouldTryElsewhere(result)) return callbacks.onElsewhere()
          return callbacks.onEnd(result.status)
        },
      })
      return () => {
        if (isClosed) return
        isClosed = true
        release()
        cancel()
      }
    },
    close: pool.close,
  }
  return forwarder
}

const codeOf = ({ status }: CallResult): string | undefined => status.metadata?.get('skein-code')

function shouldTryElsewhere(result: CallResult): boolean {
  const code = codeOf(result)
  return result.outcome === 'not-processed' || code === 'space-elsewhere' || code === 'stale'
}

function unknownOutcome(server: Address, { message }: GrpcStatus): ReturnType<typeof failure> {
  return failure(
    'outcome-unknown',
    `the write was forwarded to ${server}, which did not respond, so it may or may not have taken effect: ${message}`,
  )
}
