/**
 * The messages of etcd's Auth service. Responses are encoded without their header, which `api/etcd/call.ts` prepends.
 * Source: etcd 3.5 `etcdserverpb/rpc.proto`, `authpb/auth.proto`.
 */
import { RESPONSE_HEADER } from './etcd-kv.ts'
import type { ResponseHeader } from './etcd-types.ts'
import type { MessageCodec } from './protobuf-message.ts'
import {
  boolField,
  bytesField,
  enumField,
  message,
  optional,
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

export const PERMISSION: MessageCodec<Permission> = message('Permission', {
  type: enumField(1),
  key: bytesField(2),
  rangeEnd: bytesField(3),
})

export const AUTHENTICATE_REQUEST: MessageCodec<AuthenticateRequest> = message('AuthenticateRequest', {
  name: stringField(1),
  password: stringField(2),
})
export const AUTHENTICATE_RESPONSE: MessageCodec<AuthenticateResponse> = message('AuthenticateResponse', {
  header: messageField(1, RESPONSE_HEADER),
  token: stringField(2),
})
const USER_OPTIONS: MessageCodec<{ readonly noPassword: boolean }> = message('UserAddOptions', {
  noPassword: boolField(1),
})
export const USER_ADD_REQUEST: MessageCodec<UserAddRequest> = message('AuthUserAddRequest', {
  name: stringField(1),
  password: stringField(2),
  options: messageField(3, USER_OPTIONS),
  hashedPassword: optional(stringField(4)),
})
export const NAMES_REQUEST: MessageCodec<NamesRequest> = message('AuthRequest', {
  first: stringField(1),
  second: stringField(2),
})
export const GRANT_PERMISSION_REQUEST: MessageCodec<GrantPermissionRequest> = message(
  'AuthRoleGrantPermissionRequest',
  { name: stringField(1), permission: messageField(2, PERMISSION) },
)
export const REVOKE_PERMISSION_REQUEST: MessageCodec<RevokePermissionRequest> = message(
  'AuthRoleRevokePermissionRequest',
  { role: stringField(1), key: bytesField(2), rangeEnd: bytesField(3) },
)
type AuthStatusResponse = { readonly enabled: boolean; readonly authRevision: number }
export const AUTH_STATUS_RESPONSE: MessageCodec<AuthStatusResponse> = message('AuthStatusResponse', {
  enabled: boolField(2),
  authRevision: uint64Field(3),
})
type NameListResponse = { readonly names: readonly string[] }
/** The roles of a user, all users, or all roles. */
export const NAME_LIST_RESPONSE: MessageCodec<NameListResponse> = message('AuthListResponse', {
  names: repeatedField(2, STRING),
})
type PermissionsResponse = { readonly permissions: readonly Permission[] }
export const PERMISSIONS_RESPONSE: MessageCodec<PermissionsResponse> = message('AuthRoleGetResponse', {
  permissions: repeatedField(2, PERMISSION),
})
