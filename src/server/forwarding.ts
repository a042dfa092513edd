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
    asked: ForwardedCall & { readonly call: Call; readonly message: Uint8Array; readonly servers: readonly Address[] },
    onNoReplica: () => void,
  ): void
  /** Opens a stream to one server. Returns a cancel function. */
  stream(
    asked: ForwardedCall & { readonly server: Address },
    opened: (stream: OpenStream) => void,
    ends: ForwardCallbacks,
  ): () => void
  close(): void
}

export function createForwarder(clock: Clock, pool: Pool, traffic: Pick<Traffic, 'relay' | 'send'>): Forwarder {
  const marked = (metadata: Metadata): Metadata => new Map([...metadata, [FORWARDED_METADATA, '1']])
  const unresponsive = trackUnresponsiveServers(clock, pool)

  const forwarder: Forwarder = {
    rank: (servers) => unresponsive.rank(servers),
    unary({ path, servers: candidates, message, call, metadata: given, untilMs }, onNoReplica) {
      const servers = unresponsive.rank(candidates)
      const mayRelay = path === RANGE_PATH && call.respondInSlices !== undefined
      const metadata = marked(mayRelay ? new Map([...given, [RELAY_METADATA, '1']]) : given)
      const effect = CALL_EFFECTS.get(path)
      const isRead = effect === 'read'
      const isRepeatable = isRead || (effect === 'session' && call.metadata.has('skein-session'))
      /**
       * The status to return if no server succeeds. Set once a write may have taken effect, since a later rejection
       * says nothing about that attempt.
       */
      let open: GrpcStatus | undefined
      const ask = (at: number): void => {
        const server = servers[at]
        if (call.cancelled) return
        if (server === undefined) return open === undefined ? onNoReplica() : call.fail(open)
        traffic.relay(message.length)
        const { connection, release } = pool.lineTo(server)
        connection.call({ path, metadata: () => metadata, message, deadlineMs: untilMs }, (ended) => {
          release()
          traffic.send(ended.message?.length ?? 0)
          const { status, outcome } = ended
          unresponsive.observe(server, outcome === 'answered')
          // On a `stale` error, try the next replica, which may be fresh enough. If none is, the client gets this
          // error.
          if (codeOf(ended) === 'stale') open ??= status
          if (isElsewhere(ended)) return ask(at + 1)
          if (mayRelay && codeOf(ended) === 'request-too-large') {
            const asked = { path: RANGE_STREAM_PATH, server, metadata, untilMs }
            return relayRange({
              call,
              message,
              open: (opened, ends) => forwarder.stream(asked, opened, ends),
              refusal: status,
              onElsewhere: () => ask(at + 1),
            })
          }
          if (outcome === 'unknown' && !isRead) open ??= toStatus(lost(server, status))
          if (outcome === 'unknown' && isRepeatable) return ask(at + 1)
          return status.code === GRPC_STATUS.ok ? call.respond([ended.message ?? EMPTY]) : call.fail(open ?? status)
        })
      }
      ask(0)
    },
    stream({ path, server, metadata, untilMs }, opened, ends) {
      let hasAnswered = false
      let isOver = false
      const { connection, release } = pool.lineTo(server)
      const cancel = connection.stream({ path, metadata: marked(metadata), deadlineMs: untilMs }, opened, {
        onMessage(message) {
          hasAnswered = true
          traffic.relay(message.length)
          ends.onMessage(message)
        },
        onWritable: ends.onWritable,
        onEnd(ended) {
          isOver = true
          release()
          unresponsive.observe(server, ended.outcome === 'answered')
          if (!hasAnswered && isElsewhere(ended)) return ends.onElsewhere()
          return ends.onEnd(ended.status)
        },
      })
      return () => {
        if (isOver) return
        isOver = true
        release()
        cancel()
      }
    },
    close: pool.close,
  }
  return forwarder
}

const codeOf = ({ status }: CallResult): string | undefined => status.metadata?.get('skein-code')

function isElsewhere(ended: CallResult): boolean {
  const code = codeOf(ended)
  return ended.outcome === 'not-processed' || code === 'space-elsewhere' || code === 'stale'
}

function lost(server: Address, { message }: GrpcStatus): ReturnType<typeof failure> {
  return failure(
    'outcome-unknown',
    `the write was forwarded to ${server}, which did not respond, so it may or may not have taken effect: ${message}`,
  )
}
