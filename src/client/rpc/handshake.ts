/**
 * The connection handshake, which identifies the peer. Skein answers `Describe`, and etcd returns `unimplemented`.
 * After any other response, an invalid `Range` call tells a proxy in front of etcd from one with no backend. A write is
 * thus never sent to a dead proxy, whose error would leave its outcome unknown.
 */
import { EMPTY, failure, type Failure, PHRASE, VERSION } from '../../platform/base/index.ts'
import {
  CLIENT_VERSION_METADATA,
  DESCRIBE_RESPONSE,
  DESCRIBE_PATH,
  SPACE_METADATA,
  type DescribeResponse,
} from '../../protocol/wire/index.ts'
import { GRPC_STATUS, type GrpcStatus, type Metadata } from '../../protocol/http/index.ts'
import { setLoopTimer, type Address, type World } from '../../platform/world/index.ts'
import type { CallResult, Transport } from './transport.ts'
import { classifyStatus } from './error-status.ts'

/** The server's `Describe` response; undefined if it is not Skein. */
export type ServerIdentity = DescribeResponse | undefined

export type HandshakeResult =
  | { readonly type: 'serves'; readonly server: ServerIdentity }
  /** This connection refuses calls, but a new one may work. Proxies recycle connections. */
  | { readonly type: 'turned-away' }
  /** The handshake failed. `instead` is the status from a proxy, or from a server that cannot serve the space. */
  | { readonly type: 'unreachable'; readonly why: Failure; readonly instead: GrpcStatus | undefined }

/** The handshake's second probe: a Range without a key, which every etcd server rejects without touching its store. */
const RANGE_PATH = '/etcdserverpb.KV/Range'

export type HandshakeOptions = {
  /** The server's address, for error messages. */
  readonly address: Address
  readonly timeoutMs: number
  /** gRPC metadata that names the space for the handshake, since write sessions are per space. */
  readonly metadata: Metadata
  /** Called at most once, if the server does not answer a PING during the handshake. */
  readonly onSilent?: () => void
}

/** Runs the handshake and calls `done` once. Returns false, without calling it, if there is no free stream. */
export function handshake(
  { clock }: World,
  transport: Transport,
  { address, timeoutMs, metadata, onSilent }: HandshakeOptions,
  done: (result: HandshakeResult) => void,
): boolean {
  const timeoutResult = unreachable(`${address} accepts connections but ${PHRASE.silent}`, notFound(address, metadata))
  // Not as `user-agent`, by which servers recognise etcd's clients.
  const withVersion = new Map(metadata).set(CLIENT_VERSION_METADATA, VERSION)
  const send = (path: string, onResponse: (ended: CallResult) => void): boolean => {
    const timer = setLoopTimer(clock, timeoutMs, () => {
      cancel?.()
      done(timeoutResult)
    })
    const cancel = transport.open({ path, metadata: withVersion, message: EMPTY, timeoutMs, onSilent }, (ended) => {
      timer.cancel()
      if (ended.outcome === 'not-processed') done({ type: 'turned-away' })
      else if (ended.outcome === 'unknown') done(unreachable(ended.status.message))
      else onResponse(ended)
    })
    if (cancel === undefined) timer.cancel()
    return cancel !== undefined
  }
  const serves = (server: ServerIdentity): void => done({ type: 'serves', server })

  return send(DESCRIBE_PATH, ({ status, message }) => {
    if (status.code === GRPC_STATUS.ok) {
      const description = DESCRIBE_RESPONSE.decode(message ?? EMPTY)
      return serves(description.ok ? description.value : undefined)
    }
    if (status.code === GRPC_STATUS.unimplemented && status.httpStatus === undefined) return serves(undefined)
    if (status.code === GRPC_STATUS.deadlineExceeded) return done(timeoutResult)
    // Skein rejects every call if it rejects the client's certificate. Let the application's call report that.
    if (classifyStatus(status).code === 'certificate-refused') return serves(undefined)
    // Treat the handshake as done for an unknown space: the application's call reports that, and the space may exist
    // later.
    if (classifyStatus(status).code === 'space-unknown') return serves(undefined)
    // Skein cannot serve the space now (no leader, say). Fail the queued calls and retry the handshake later, rather
    // than misidentify it as etcd.
    if (isFromSkein(status)) return done(unreachable(status.message, status))
    const isSent = send(RANGE_PATH, (second) => {
      // The peer is a Skein server that was down during the first probe. Mistaking it for etcd would disable write
      // retries.
      if (isFromSkein(second.status)) done({ type: 'turned-away' })
      else if (second.status.code === GRPC_STATUS.ok || classifyStatus(second.status).isFromServer) serves(undefined)
      else done(unreachable(second.status.message, second.status))
    })
    // If no HTTP/2 stream is free for the second probe, assume etcd: the application's call will reveal a dead proxy.
    if (!isSent) serves(undefined)
  })
}

/**
 * The status for a timeout while a reachable server was still looking for the space's replicas, if a space was named.
 */
export function notFound(address: Address, metadata: Metadata): GrpcStatus | undefined {
  const space = metadata.get(SPACE_METADATA)
  if (space === undefined) return undefined
  const message = `${address} timed out looking for a replica of the space ${space}`
  return { code: GRPC_STATUS.unavailable, message, metadata: new Map([['skein-code', 'no-leader']]) }
}

/** Whether this status came from a Skein server. */
export function isFromSkein({ metadata }: GrpcStatus): boolean {
  return metadata?.has('skein-code') === true
}

function unreachable(message: string, instead?: GrpcStatus): HandshakeResult {
  return { type: 'unreachable', why: failure('unreachable', message), instead }
}
