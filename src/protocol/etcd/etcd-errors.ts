/**
 * etcd's errors: gRPC code and exact text by the name of etcd's constant (without `GRPC`). Clients compare the texts.
 * Source: etcd 3.5 `api/v3rpc/rpctypes/error.go`.
 */
import { GRPC_STATUS } from '../http/index.ts'

export type EtcdError = { readonly code: number; readonly message: string }

const invalid = (text: string): EtcdError => ({ code: GRPC_STATUS.invalidArgument, message: `etcdserver: ${text}` })
const outOfRange = (text: string): EtcdError => ({ code: GRPC_STATUS.outOfRange, message: `etcdserver: ${text}` })
const exhausted = (text: string): EtcdError => ({ code: GRPC_STATUS.resourceExhausted, message: `etcdserver: ${text}` })
const missing = (text: string): EtcdError => ({ code: GRPC_STATUS.notFound, message: `etcdserver: ${text}` })
const failedPrecondition = (text: string): EtcdError => ({
  code: GRPC_STATUS.failedPrecondition,
  message: `etcdserver: ${text}`,
})
const unavailable = (text: string): EtcdError => ({ code: GRPC_STATUS.unavailable, message: `etcdserver: ${text}` })

/** `Failure.details.etcd` holds one of these names. */
export const ETCD_ERRORS: Readonly<Record<string, EtcdError>> = {
  ErrEmptyKey: invalid('key is not provided'),
  ErrKeyNotFound: invalid('key not found'),
  ErrValueProvided: invalid('value is provided'),
  ErrLeaseProvided: invalid('lease is provided'),
  ErrTooManyOps: invalid('too many operations in txn request'),
  ErrDuplicateKey: invalid('duplicate key given in txn request'),
  ErrCompacted: outOfRange('mvcc: required revision has been compacted'),
  ErrFutureRev: outOfRange('mvcc: required revision is a future revision'),
  ErrNoSpace: exhausted('mvcc: database space exceeded'),
  ErrLeaseNotFound: missing('requested lease not found'),
  ErrLeaseExist: failedPrecondition('lease already exists'),
  ErrLeaseTTLTooLarge: outOfRange('too large lease TTL'),
  ErrRequestTooLarge: invalid('request is too large'),
  ErrTooManyRequests: exhausted('too many requests'),
  ErrMemberNotFound: missing('member not found'),
  ErrMemberExist: failedPrecondition('member ID already exist'),
  ErrPeerURLExist: failedPrecondition('Peer URLs already exists'),
  ErrMemberNotEnoughStarted: failedPrecondition('re-configuration failed due to not enough started members'),
  ErrMemberBadURLs: invalid('given member URLs are invalid'),
  ErrMemberNotLearner: failedPrecondition('can only promote a learner member'),
  ErrMemberLearnerNotReady: failedPrecondition('can only promote a learner member which is in sync with leader'),
  ErrTooManyLearners: failedPrecondition('too many learner members in cluster'),
  ErrNoLeader: unavailable('no leader'),
  ErrNotLeader: failedPrecondition('not leader'),
  ErrLeaderChanged: unavailable('leader changed'),
  ErrNotCapable: unavailable('not capable'),
  ErrStopped: unavailable('server stopped'),
  ErrTimeout: unavailable('request timed out'),
  ErrTimeoutDueToLeaderFail: unavailable('request timed out, possibly due to previous leader failure'),
  ErrTimeoutDueToConnectionLost: unavailable('request timed out, possibly due to connection lost'),
  // Not in etcd's error table, so it is sent with gRPC code Unknown.
  ErrTimeoutLeaderTransfer: {
    code: GRPC_STATUS.unknown,
    message: 'etcdserver: request timed out, leader transfer took too long',
  },
  ErrTimeoutWaitAppliedIndex: unavailable('request timed out, waiting for the applied index took too long'),
  ErrUnhealthy: unavailable('unhealthy cluster'),
  ErrCorrupt: { code: GRPC_STATUS.dataLoss, message: 'etcdserver: corrupt cluster' },
  ErrNotSupportedForLearner: unavailable('rpc not supported for learner'),
  ErrRootUserNotExist: failedPrecondition('root user does not exist'),
  ErrRootRoleNotExist: failedPrecondition('root user does not have root role'),
  ErrUserAlreadyExist: failedPrecondition('user name already exists'),
  ErrUserEmpty: invalid('user name is empty'),
  ErrUserNotFound: failedPrecondition('user name not found'),
  ErrRoleAlreadyExist: failedPrecondition('role name already exists'),
  ErrRoleNotFound: failedPrecondition('role name not found'),
  ErrRoleEmpty: invalid('role name is empty'),
  ErrAuthFailed: invalid('authentication failed, invalid user ID or password'),
  // Not in etcd's error table, so it is sent with gRPC code Unknown.
  ErrNoPasswordUser: {
    code: GRPC_STATUS.unknown,
    message: 'auth: authentication failed, password was given for no password user',
  },
  // From Go's bcrypt library, in etcd versions that do not truncate long passwords.
  ErrPasswordTooLong: { code: GRPC_STATUS.unknown, message: 'bcrypt: password length exceeds 72 bytes' },
  ErrVerifyOnly: { code: GRPC_STATUS.unknown, message: 'auth: token signing attempted with verify-only key' },
  ErrPermissionNotGiven: invalid('permission not given'),
  ErrPermissionDenied: { code: GRPC_STATUS.permissionDenied, message: 'etcdserver: permission denied' },
  ErrRoleNotGranted: failedPrecondition('role is not granted to the user'),
  ErrPermissionNotGranted: failedPrecondition('permission is not granted to the role'),
  ErrAuthNotEnabled: failedPrecondition('authentication is not enabled'),
  ErrInvalidAuthToken: { code: GRPC_STATUS.unauthenticated, message: 'etcdserver: invalid auth token' },
  ErrInvalidAuthMgmt: invalid('invalid auth management'),
  ErrAuthOldRevision: invalid('revision of auth store is old'),
  ErrBadLeaderTransferee: failedPrecondition('bad leader transferee'),
  ErrWrongDowngradeVersionFormat: invalid('wrong downgrade target version format'),
  ErrInvalidDowngradeTargetVersion: invalid('invalid downgrade target version'),
  ErrNoInflightDowngrade: failedPrecondition('no inflight downgrade job'),
  // Not in etcd's error table, so it is sent with gRPC code Unknown.
  ErrUnknownMethod: { code: GRPC_STATUS.unknown, message: 'etcdserver: unknown method' },
}
