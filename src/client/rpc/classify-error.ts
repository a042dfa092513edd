/**
 * Classifies a failed attempt: the error to report, whether it may have been applied, and whether and where to retry.
 */
import {
  failure,
  FULL_METADATA,
  parseFull,
  PHRASE,
  withTlsHint,
  type Failure,
  type FailureCode,
} from '../../platform/base/index.ts'
import { decodeGrpcMessage, GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import {
  decodeDuplicate,
  decodeTableError,
  DUPLICATE_METADATA,
  MAX_KEYS_METADATA,
  MOVED_METADATA,
  TABLE_METADATA,
} from '../../protocol/wire/index.ts'
import type { CallResult } from './connection.ts'
import { classifyStatus, TOO_LARGE } from './error-status.ts'
import { FEWER_KEYS, hintFor } from './error-hints.ts'

/** The error code for a read that got no response, by gRPC status. Default: `connection-lost`. */
const LOST: Readonly<Record<number, FailureCode>> = {
  [GRPC_STATUS.deadlineExceeded]: 'timed-out',
  // The server has reset the call with ENHANCE_YOUR_CALM.
  [GRPC_STATUS.resourceExhausted]: 'too-many-requests',
}

/** The classification of a failed RPC attempt. */
export type Verdict = {
  readonly error: Failure
  readonly mayHaveEffect: boolean
  /** `elsewhere`: retry on another server now. `later`: retry after a backoff. `never`: do not retry. */
  readonly retry: 'never' | 'elsewhere' | 'later'
  /** If every server returns this kind of error, the call fails fast instead of retrying until its deadline. */
  readonly failsFast: boolean
  /** The server is healthy, and rejected only this call. */
  readonly isServerHealthy: boolean
  /** Every server would return the same error, so watches and leases must fail instead of retrying. */
  readonly isFinal: boolean
}

/** Classifies a failed attempt. `writes` is true if the call may have side effects. */
export function classifyFailure(address: string, ended: CallResult, writes: boolean): Verdict {
  const { status, outcome, refusal } = ended
  if (refusal !== undefined) {
    const isFinal = endsStreams(refusal)
    return { error: refusal, mayHaveEffect: false, retry: 'never', failsFast: true, isServerHealthy: false, isFinal }
  }
  const details = { endpoint: address, grpcCode: status.code }
  // Strip Skein's message prefix, which is noise after the address.
  const text = status.message.replace(/^skein: /, '')
  // Prefix the server's address, unless the message already has it, as connection errors do.
  const message = text.includes(address) ? text : `${address}: ${text}`
  if (outcome === 'not-processed') {
    const error = withTlsHint(failure('unreachable', `no server answers at ${address}: ${status.message}`, details))
    const failsFast = !(ended.isFromProxy === true && isTransientProxyError(status))
    return { error, mayHaveEffect: false, retry: 'elsewhere', failsFast, isServerHealthy: false, isFinal: false }
  }
  if (outcome === 'unknown' && !writes && status.message.includes(TOO_LARGE)) {
    // The response exceeds the client's size limit, and would from any server.
    const error = { ...failure('request-too-large', message, details), hint: FEWER_KEYS }
    return { error, mayHaveEffect: false, retry: 'never', failsFast: false, isServerHealthy: true, isFinal: false }
  }
  if (outcome === 'unknown') {
    const code = writes ? 'outcome-unknown' : (LOST[status.code] ?? 'connection-lost')
    const error = withTlsHint(failure(code, message, details))
    const retry = code === 'too-many-requests' ? 'later' : 'elsewhere'
    return { error, mayHaveEffect: writes, retry, failsFast: false, isServerHealthy: false, isFinal: false }
  }
  const { code, isCertain, isFromServer } = classifyStatus(status)
  const moved = status.metadata?.get(MOVED_METADATA)
  const about = isFromServer
    ? { ...details, ...(moved !== undefined && { moved }), ...whatIsFull(code, status) }
    : { ...details, maybeProxy: true }
  const mayHaveEffect = writes && !isCertain
  if (isOwnerOnly({ code, message })) {
    // The server on the client's own machine may admit it.
    const error = rejectionError(code, code, message, { status, details: about, writes })
    return { error, mayHaveEffect, retry: 'elsewhere', failsFast: true, isServerHealthy: false, isFinal: true }
  }
  const retry = mayHaveEffect ? 'elsewhere' : retryModeOf(code, isFromServer)
  return {
    error: rejectionError(mayHaveEffect ? 'outcome-unknown' : code, code, message, { status, details: about, writes }),
    mayHaveEffect,
    retry,
    failsFast: isFromServer
      ? (code === 'no-leader' && ended.isNew !== true) || code === 'disk-full'
      : !isTransientProxyError(status),
    isServerHealthy: retry === 'never' || (isFromServer && code !== 'no-leader' && code !== 'stopping'),
    isFinal: isFromServer && ENDS_STREAMS.has(code),
  }
}

/** Whether a server without users has refused this client. */
export const isOwnerOnly = ({ code, message }: Pick<Failure, 'code' | 'message'>): boolean =>
  code === 'authentication-failed' && message.includes(PHRASE.ownerOnly)

function whatIsFull(code: FailureCode, { metadata }: GrpcStatus): Failure['details'] {
  // If the server does not say, assume that it can store nothing. Then a worker's fallback to deletions only fails too.
  const full = parseFull(metadata?.get(FULL_METADATA)) ?? (code === 'disk-full' ? 'disk-reserve' : undefined)
  const maxKeys = Number(metadata?.get(MAX_KEYS_METADATA))
  return { ...(full !== undefined && { full }), ...(Number.isSafeInteger(maxKeys) && { maxKeys }) }
}

const ENDS_STREAMS: ReadonlySet<FailureCode> = new Set<FailureCode>([
  'invalid-request',
  'space-unknown',
  'space-kind',
  'permission-denied',
  'authentication-failed',
  'certificate-refused',
  'unimplemented',
])

/** Whether this error is final for a watch or lease, because every server would return it. Proxy errors never are. */
export function endsStreams({ code, details }: Failure): boolean {
  return ENDS_STREAMS.has(code) && details?.['maybeProxy'] !== true
}

/** Whether a proxy's error suggests that its backend will return soon. */
function isTransientProxyError({ code, httpStatus }: GrpcStatus): boolean {
  if (httpStatus !== undefined) return httpStatus >= 500 || httpStatus === 429
  return code === GRPC_STATUS.unavailable || code === GRPC_STATUS.unknown || code === GRPC_STATUS.internal
}

type RejectionContext = {
  readonly status: GrpcStatus
  readonly details: NonNullable<Failure['details']>
  readonly writes: boolean
}

/** Builds the error for a rejected call. `said` is the server's error code, and `code` the one to report. */
function rejectionError(
  code: FailureCode,
  reportedCode: FailureCode,
  message: string,
  { status, details, writes }: RejectionContext,
): Failure {
  const { httpStatus } = status
  if (httpStatus !== undefined) {
    const hint = 'Check the proxy or load balancer at this address, and the servers behind it.'
    return { ...failure(code, `${message}: the response is not from Skein or etcd`, { ...details, httpStatus }), hint }
  }
  const duplicate = code === 'unique-violation' ? decodeDuplicate(status.metadata?.get(DUPLICATE_METADATA)) : undefined
  if (duplicate !== undefined) return duplicate
  const detail = status.metadata?.get('skein-detail')
  const reported = failure(code, detail === undefined ? message : `${message}: ${decodeGrpcMessage(detail)}`, details)
  const ofTable = decodeTableError(status.metadata?.get(TABLE_METADATA))
  if (ofTable.hint !== undefined && code === reportedCode)
    return { ...reported, hint: ofTable.hint, details: { ...details, ...ofTable.details } }
  const error = code === 'certificate-refused' ? withTlsHint(reported) : reported
  const specificHint = code === reportedCode ? hintFor(code, error.message, writes, details) : undefined
  if (specificHint !== undefined) return { ...error, hint: specificHint }
  if (code !== 'outcome-unknown' || reportedCode !== 'quota-exceeded') return error
  const hint = `Read the key to find out whether the write took effect. ${failure('quota-exceeded', '').hint}`
  return { ...error, hint }
}

/** Errors to retry after a backoff. Those in `ELSEWHERE` are retried on another server; all others are final. */
const RETRY_LATER: ReadonlySet<FailureCode> = new Set<FailureCode>([
  'too-many-requests',
  'transfer-in-progress',
  'not-leader',
  'part-full',
])
const RETRY_ELSEWHERE: ReadonlySet<FailureCode> = new Set<FailureCode>([
  'space-elsewhere',
  'stopping',
  'no-leader',
  // Worth a retry on another server: a full disk affects only the server that reported it.
  'disk-full',
  'timed-out',
  'outcome-unknown',
  'connection-lost',
])

function retryModeOf(code: FailureCode, isFromServer: boolean): Verdict['retry'] {
  // Retry a proxy's error at another endpoint, which may bypass the proxy. Only `request-too-large` is final.
  if (!isFromServer) return code === 'request-too-large' ? 'never' : 'elsewhere'
  if (RETRY_LATER.has(code)) return 'later'
  return RETRY_ELSEWHERE.has(code) ? 'elsewhere' : 'never'
}
