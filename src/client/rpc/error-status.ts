/**
 * Classifies gRPC error statuses: the error code, whether a write may have been applied, and whether a server or a
 * proxy sent it. Skein puts its code in a trailer; etcd's errors are matched by text. Proxy errors are transient, and
 * must not close a watch or lease.
 */
import { FAILURE_KINDS, type FailureCode } from '../../platform/base/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'

/** The error text of grpc-go and this client for a message over gRPC's size limit. */
export const TOO_LARGE = 'message larger than max'

const PASSWORD_TOO_LONG = 'bcrypt: password length exceeds 72 bytes'

const TEXTS: readonly (readonly [text: string, code: FailureCode])[] = [
  ['required revision has been compacted', 'compacted'],
  ['required revision is a future revision', 'future-revision'],
  ['requested lease not found', 'lease-not-found'],
  ['lease already exists', 'lease-exists'],
  ['request is too large', 'request-too-large'],
  [TOO_LARGE, 'request-too-large'],
  ['too many requests', 'too-many-requests'],
  ['database space exceeded', 'quota-exceeded'],
  ['corrupt cluster', 'data-corrupt'],
  ['member not found', 'member-not-found'],
  ['member ID already exist', 'member-exists'],
  ['Peer URLs already exists', 'peer-url-exists'],
  ['which is in sync with leader', 'learner-not-ready'],
  ['can only promote a learner member', 'not-a-learner'],
  ['too many learner members', 'too-many-learners'],
  ['not enough started members', 'not-enough-started'],
  ['unhealthy cluster', 'unhealthy-cluster'],
  ['no leader', 'no-leader'],
  // A learner is treated like a leaderless server: the client must try another one.
  ['not supported for learner', 'no-leader'],
  ['not leader', 'not-leader'],
  ['leader changed', 'not-leader'],
  ['server stopped', 'stopping'],
  ['request timed out', 'timed-out'],
  ['authentication failed', 'authentication-failed'],
  ['invalid auth token', 'authentication-failed'],
  ['user name is empty', 'authentication-failed'],
  ['revision of auth store is old', 'authentication-failed'],
  // etcd before 3.4.22 says this instead of "revision of auth store is old".
  ['revision in header is old', 'authentication-failed'],
  ['permission denied', 'permission-denied'],
  [PASSWORD_TOO_LONG, 'invalid-request'],
]

const CODES: Readonly<Record<number, FailureCode>> = {
  [GRPC_STATUS.invalidArgument]: 'invalid-request',
  [GRPC_STATUS.notFound]: 'invalid-request',
  [GRPC_STATUS.outOfRange]: 'invalid-request',
  [GRPC_STATUS.failedPrecondition]: 'invalid-request',
  [GRPC_STATUS.permissionDenied]: 'permission-denied',
  [GRPC_STATUS.unauthenticated]: 'authentication-failed',
  [GRPC_STATUS.resourceExhausted]: 'too-many-requests',
  [GRPC_STATUS.unimplemented]: 'unimplemented',
  [GRPC_STATUS.deadlineExceeded]: 'timed-out',
  [GRPC_STATUS.unavailable]: 'connection-lost',
}

/** Statuses with which etcd rejects a call without effect, before proposing it or when applying it. */
const CERTAIN: ReadonlySet<number> = new Set([
  GRPC_STATUS.invalidArgument,
  GRPC_STATUS.notFound,
  GRPC_STATUS.alreadyExists,
  GRPC_STATUS.permissionDenied,
  GRPC_STATUS.resourceExhausted,
  GRPC_STATUS.failedPrecondition,
  GRPC_STATUS.outOfRange,
  GRPC_STATUS.unimplemented,
  GRPC_STATUS.unauthenticated,
])

/** Error texts that etcd raises before proposing a write to Raft, so it had no effect whatever the gRPC status. */
const REJECTED = /no leader|not supported for learner|unhealthy cluster|revision in header is old|^bcrypt: /

/**
 * etcd errors after which a write may be applied, although their status means rejection: etcd applies the write that
 * crosses the quota but returns the quota error, and it finds a response too large only after the write.
 */
const POSSIBLY_APPLIED = /database space exceeded|trying to send message larger than max/

/** Skein error codes after which a write may already have reached the leader. */
const UNCERTAIN: ReadonlySet<FailureCode> = new Set<FailureCode>([
  'timed-out',
  'outcome-unknown',
  'connection-lost',
  'internal',
])

/** gRPC status codes that proxies send as well as servers, for instance when they have no backend. */
const ALSO_OF_PROXIES: ReadonlySet<number> = new Set([
  GRPC_STATUS.unknown,
  GRPC_STATUS.permissionDenied,
  GRPC_STATUS.unimplemented,
  GRPC_STATUS.internal,
  GRPC_STATUS.unavailable,
  GRPC_STATUS.unauthenticated,
])

/** Matches error texts that come from etcd or its gRPC library, never from a proxy. */
const ETCD_ERROR_TEXT = /etcdserver: |^(?:auth|bcrypt|grpc|lease|mvcc|raft): |unknown (?:service|method)/

/**
 * HTTP statuses with which a proxy rejects a request before forwarding it. After others (502, 504), a server may have
 * received it.
 */
const NOT_FORWARDED: ReadonlySet<number> = new Set([401, 403, 404, 405, 413, 421, 429, 431])

export type Rejection = {
  readonly code: FailureCode
  /** True if a write that failed with this status certainly had no effect. */
  readonly isCertain: boolean
  /** True if the status came from a server; false if it may be a proxy's. */
  readonly isFromServer: boolean
}

export function classifyStatus(status: GrpcStatus): Rejection {
  const named = status.metadata?.get('skein-code')
  if (named !== undefined && Object.hasOwn(FAILURE_KINDS, named)) {
    const code = named as FailureCode
    return { code, isCertain: !UNCERTAIN.has(code), isFromServer: true }
  }
  if (status.httpStatus !== undefined) return classifyHttpStatus(status.httpStatus)
  const { message } = status
  return {
    code: TEXTS.find(([text]) => message.includes(text))?.[1] ?? CODES[status.code] ?? 'internal',
    isCertain: (CERTAIN.has(status.code) && !POSSIBLY_APPLIED.test(message)) || REJECTED.test(message),
    isFromServer: !ALSO_OF_PROXIES.has(status.code) || ETCD_ERROR_TEXT.test(message),
  }
}

/** Classifies a plain HTTP error, which can only come from a proxy. */
function classifyHttpStatus(httpStatus: number): Rejection {
  const isCertain = NOT_FORWARDED.has(httpStatus)
  return { code: httpStatus === 413 ? 'request-too-large' : 'unreachable', isCertain, isFromServer: false }
}
