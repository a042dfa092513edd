/**
 * The messages of etcd's Auth service. Responses are encoded without their header, which `api/etcd/call.ts` prepends.
 * Source: etcd 3.5 `etcdserverpb/rpc.proto`, `authpb/auth.proto`.
 */
import { EMPTY, type Result } from '../../platform/base/index.ts'
import { RESPONSE_HEADER } from './etcd-kv.ts'
import type { ResponseHeader } from './etcd-types.ts'
import type { MessageCodec } from './protobuf-message.ts'
import {
  boolField,
  bytesField,
  enumField,
  message,
  messageField,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from './protobuf-message.ts'

export const AUTHENTICATE_PATH = '/etcdserverpb.Auth/Authenticate'

export type AuthenticateRequest = { readonly name: string; readonly password: string }
/** The client sends the auth token with later calls, in the gRPC metadata `token`. */
export type AuthenticateResponse = { readonly header?: ResponseHeader; readonly token: string }

export type UserAddRequest = {
  readonly name: string
  readonly password: string
  readonly options?: { readonly noPassword: boolean }
  /** A bcrypt hash in base64. It is used if there is no password. */
  readonly hashedPassword?: string
}

export const PERMISSION_TYPE = { read: 0, write: 1, readWrite: 2 } as const

/** `rangeEnd` is empty for one key, and a zero byte for all keys from `key` on, as in a range request. */
export type Permission = { readonly type: number; readonly key: Uint8Array; readonly rangeEnd: Uint8Array }

/** An Auth request with names in protobuf fields 1 and 2. Which is the user and which the role depends on the RPC. */
export type NamesRequest = { readonly first: string; readonly second: string }
export type GrantPermissionRequest = { readonly name: string; readonly permission?: Permission }
export type RevokePermissionRequest = {
  readonly role: string
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
}

export const PERMISSION: MessageCodec<Permission> = message<Permission>(
  'Permission',
  () => ({ type: 0, key: EMPTY, rangeEnd: EMPTY }),
  { type: enumField(1), key: bytesField(2), rangeEnd: bytesField(3) },
)

const AUTHENTICATE: MessageCodec<AuthenticateRequest> = message<AuthenticateRequest>(
  'AuthenticateRequest',
  () => ({ name: '', password: '' }),
  { name: stringField(1), password: stringField(2) },
)
const AUTHENTICATED: MessageCodec<AuthenticateResponse> = message<AuthenticateResponse>(
  'AuthenticateResponse',
  () => ({ token: '' }),
  { header: messageField(1, RESPONSE_HEADER), token: stringField(2) },
)
const USER_OPTIONS: MessageCodec<{ readonly noPassword: boolean }> = message<{ readonly noPassword: boolean }>(
  'UserAddOptions',
  () => ({ noPassword: false }),
  {
    noPassword: boolField(1),
  },
)
const USER_ADD: MessageCodec<UserAddRequest> = message<UserAddRequest>(
  'AuthUserAddRequest',
  () => ({ name: '', password: '' }),
  {
    name: stringField(1),
    password: stringField(2),
    options: messageField(3, USER_OPTIONS),
    hashedPassword: stringField(4),
  },
)
const NAMES: MessageCodec<NamesRequest> = message<NamesRequest>('AuthRequest', () => ({ first: '', second: '' }), {
  first: stringField(1),
  second: stringField(2),
})
const GRANT: MessageCodec<GrantPermissionRequest> = message<GrantPermissionRequest>(
  'AuthRoleGrantPermissionRequest',
  () => ({ name: '' }),
  { name: stringField(1), permission: messageField(2, PERMISSION) },
)
const REVOKE: MessageCodec<RevokePermissionRequest> = message<RevokePermissionRequest>(
  'AuthRoleRevokePermissionRequest',
  () => ({ role: '', key: EMPTY, rangeEnd: EMPTY }),
  { role: stringField(1), key: bytesField(2), rangeEnd: bytesField(3) },
)
type AuthStatusResponse = { readonly enabled: boolean; readonly authRevision: number }
const STATUS: MessageCodec<AuthStatusResponse> = message<AuthStatusResponse>(
  'AuthStatusResponse',
  () => ({ enabled: false, authRevision: 0 }),
  { enabled: boolField(2), authRevision: uint64Field(3) },
)
type NameListResponse = { readonly names: readonly string[] }
const NAME_LIST: MessageCodec<NameListResponse> = message<NameListResponse>('AuthListResponse', () => ({ names: [] }), {
  names: repeatedField(2, STRING),
})
type PermissionsResponse = { readonly permissions: readonly Permission[] }
const PERMISSIONS: MessageCodec<PermissionsResponse> = message<PermissionsResponse>(
  'AuthRoleGetResponse',
  () => ({ permissions: [] }),
  { permissions: repeatedField(2, PERMISSION) },
)

export const encodeAuthenticateRequest: (request: AuthenticateRequest) => Uint8Array = AUTHENTICATE.encode
export const decodeAuthenticateRequest: (bytes: Uint8Array) => Result<AuthenticateRequest> = AUTHENTICATE.decode
export const encodeAuthenticateResponse: (response: AuthenticateResponse) => Uint8Array = AUTHENTICATED.encode
export const decodeAuthenticateResponse: (bytes: Uint8Array) => Result<AuthenticateResponse> = AUTHENTICATED.decode
export const encodeUserAddRequest: (request: UserAddRequest) => Uint8Array = USER_ADD.encode
export const decodeUserAddRequest: (bytes: Uint8Array) => Result<UserAddRequest> = USER_ADD.decode
/** Encodes the request of any Auth RPC that takes only one or two user or role names. */
export const encodeNamesRequest: (request: NamesRequest) => Uint8Array = NAMES.encode
export const decodeNamesRequest: (bytes: Uint8Array) => Result<NamesRequest> = NAMES.decode
export const encodeGrantPermissionRequest: (request: GrantPermissionRequest) => Uint8Array = GRANT.encode
export const decodeGrantPermissionRequest: (bytes: Uint8Array) => Result<GrantPermissionRequest> = GRANT.decode
export const encodeRevokePermissionRequest: (request: RevokePermissionRequest) => Uint8Array = REVOKE.encode
export const decodeRevokePermissionRequest: (bytes: Uint8Array) => Result<RevokePermissionRequest> = REVOKE.decode
export const encodeAuthStatusResponse: MessageCodec<AuthStatusResponse>['encode'] = STATUS.encode
export const decodeAuthStatusResponse: MessageCodec<AuthStatusResponse>['decode'] = STATUS.decode
/** Encodes the roles of a user, all users, or all roles. */
export const encodeNameListResponse: MessageCodec<NameListResponse>['encode'] = NAME_LIST.encode
export const decodeNameListResponse: MessageCodec<NameListResponse>['decode'] = NAME_LIST.decode
export const encodePermissionsResponse: MessageCodec<PermissionsResponse>['encode'] = PERMISSIONS.encode
export const decodePermissionsResponse: MessageCodec<PermissionsResponse>['decode'] = PERMISSIONS.decode
