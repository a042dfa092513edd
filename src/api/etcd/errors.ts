/**
 * Maps Skein errors to gRPC codes and, where etcd 3.5 has the same error, to its exact text
 * (`api/v3rpc/rpctypes/error.go`). Skein's code and message go in trailers, which etcd clients ignore.
 */
import { FULL_METADATA, parseFull, type Failure, type FailureCode } from '../../platform/base/index.ts'
import { encodeGrpcMessage, GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import { ETCD_ERRORS } from '../../protocol/etcd/index.ts'
import {
  DUPLICATE_METADATA,
  encodeDuplicate,
  encodeTableError,
  MAX_KEYS_METADATA,
  MOVED_METADATA,
  TABLE_METADATA,
} from '../../protocol/wire/index.ts'

type Text = { readonly code: number; readonly message: string }

/** Errors with an etcd counterpart. All others keep Skein's message. */
const TEXTS: Partial<Readonly<Record<FailureCode, Text>>> = {
  'no-leader': { code: GRPC_STATUS.unavailable, message: 'etcdserver: no leader' },
  'not-leader': { code: GRPC_STATUS.failedPrecondition, message: 'etcdserver: not leader' },
  'timed-out': { code: GRPC_STATUS.unavailable, message: 'etcdserver: request timed out' },
  'too-many-requests': { code: GRPC_STATUS.resourceExhausted, message: 'etcdserver: too many requests' },
  'request-too-large': { code: GRPC_STATUS.invalidArgument, message: 'etcdserver: request is too large' },
  stopping: { code: GRPC_STATUS.unavailable, message: 'etcdserver: server stopped' },
  compacted: { code: GRPC_STATUS.outOfRange, message: 'etcdserver: mvcc: required revision has been compacted' },
  'future-revision': {
    code: GRPC_STATUS.outOfRange,
    message: 'etcdserver: mvcc: required revision is a future revision',
  },
  'member-not-found': { code: GRPC_STATUS.notFound, message: 'etcdserver: member not found' },
  'member-exists': { code: GRPC_STATUS.failedPrecondition, message: 'etcdserver: member ID already exist' },
  'peer-url-exists': { code: GRPC_STATUS.failedPrecondition, message: 'etcdserver: Peer URLs already exists' },
  'not-a-learner': {
    code: GRPC_STATUS.failedPrecondition,
    message: 'etcdserver: can only promote a learner member',
  },
  'learner-not-ready': {
    code: GRPC_STATUS.failedPrecondition,
    message: 'etcdserver: can only promote a learner member which is in sync with leader',
  },
  'too-many-learners': {
    code: GRPC_STATUS.failedPrecondition,
    message: 'etcdserver: too many learner members in cluster',
  },
  'not-enough-started': {
    code: GRPC_STATUS.failedPrecondition,
    message: 'etcdserver: re-configuration failed due to not enough started members',
  },
  'unhealthy-cluster': { code: GRPC_STATUS.unavailable, message: 'etcdserver: unhealthy cluster' },
  'lease-not-found': { code: GRPC_STATUS.notFound, message: 'etcdserver: requested lease not found' },
  'quota-exceeded': {
    code: GRPC_STATUS.resourceExhausted,
    message: 'etcdserver: mvcc: database space exceeded',
  },
  'data-corrupt': { code: GRPC_STATUS.dataLoss, message: 'etcdserver: corrupt cluster' },
  'disk-full': { code: GRPC_STATUS.resourceExhausted, message: 'etcdserver: mvcc: database space exceeded' },
}

const CODES: Partial<Readonly<Record<FailureCode, number>>> = {
  'transfer-in-progress': GRPC_STATUS.unavailable,
  'outcome-unknown': GRPC_STATUS.unknown,
  'authentication-failed': GRPC_STATUS.unauthenticated,
  'invalid-request': GRPC_STATUS.invalidArgument,
  'space-unknown': GRPC_STATUS.notFound,
  'space-exists': GRPC_STATUS.alreadyExists,
  'unique-violation': GRPC_STATUS.alreadyExists,
  'index-unavailable': GRPC_STATUS.failedPrecondition,
  'precondition-failed': GRPC_STATUS.failedPrecondition,
  'space-elsewhere': GRPC_STATUS.unavailable,
  'space-kind': GRPC_STATUS.failedPrecondition,
  'too-many-spaces': GRPC_STATUS.resourceExhausted,
  'no-slot': GRPC_STATUS.failedPrecondition,
  'part-full': GRPC_STATUS.resourceExhausted,
  'folder-full': GRPC_STATUS.resourceExhausted,
  stale: GRPC_STATUS.unavailable,
  following: GRPC_STATUS.unavailable,
  restoring: GRPC_STATUS.unavailable,
  'session-stale': GRPC_STATUS.failedPrecondition,
  'config-change-refused': GRPC_STATUS.failedPrecondition,
  'member-removed': GRPC_STATUS.failedPrecondition,
  'protocol-error': GRPC_STATUS.internal,
  unimplemented: GRPC_STATUS.unimplemented,
}

/** Go's names for the gRPC codes that can appear in the reason of a cancelled watch. */
const GO_CODES: Readonly<Record<number, string>> = {
  [GRPC_STATUS.invalidArgument]: 'InvalidArgument',
  [GRPC_STATUS.permissionDenied]: 'PermissionDenied',
  [GRPC_STATUS.unauthenticated]: 'Unauthenticated',
}

export function asGoPrints({ code, message }: GrpcStatus): string {
  return `rpc error: code = ${GO_CODES[code] ?? 'Unknown'} desc = ${message}`
}

/** Converts an error to a gRPC status. `details.etcd`, if set, names the exact etcd error. */
export function toStatus(failure: Failure): GrpcStatus {
  const metadata = new Map([['skein-code', failure.code as string]])
  const moved = failure.details?.['moved']
  if (typeof moved === 'string') metadata.set(MOVED_METADATA, moved)
  // A client takes `disk-full` without this trailer for that of an older server.
  const full = parseFull(failure.details?.['full']) ?? (failure.code === 'disk-full' ? 'disk' : undefined)
  if (full !== undefined) metadata.set(FULL_METADATA, full)
  const maxKeys = failure.details?.['maxKeys']
  if (maxKeys !== undefined) metadata.set(MAX_KEYS_METADATA, String(maxKeys))
  if (failure.code === 'unique-violation') metadata.set(DUPLICATE_METADATA, encodeDuplicate(failure))
  if (failure.details?.['table'] !== undefined) metadata.set(TABLE_METADATA, encodeTableError(failure))
  const named = failure.details?.['etcd']
  const text = (typeof named === 'string' ? ETCD_ERRORS[named] : undefined) ?? TEXTS[failure.code]
  if (text !== undefined) {
    metadata.set('skein-detail', encodeGrpcMessage(failure.message))
    return { code: text.code, message: text.message, metadata }
  }
  return { code: CODES[failure.code] ?? GRPC_STATUS.internal, message: `skein: ${failure.message}`, metadata }
}
