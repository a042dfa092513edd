/**
 * Auth commands in the Raft log, and user and role records in the engine. Both are persisted, so fields may only be
 * added. The receiving server hashes the password, so only the hash is ever stored.
 */
import { err, failure, ok, type Result } from '../../platform/base/index.ts'
import type { MessageCodec, Permission } from '../etcd/index.ts'
import {
  boolField,
  enumField,
  message,
  optional,
  messageField,
  PERMISSION,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

/** The on-disk tags of auth commands. A tag is never reused. */
const TYPE = {
  enable: 1,
  disable: 2,
  userAdd: 3,
  userDelete: 4,
  userChangePassword: 5,
  userGrantRole: 6,
  userRevokeRole: 7,
  roleAdd: 8,
  roleDelete: 9,
  roleGrantPermission: 10,
  roleRevokePermission: 11,
  /** Initialises a new space with authentication enabled and a root user with this password. */
  begin: 12,
} as const
const TYPES: ReadonlyMap<number, AuthChangeType> = new Map<number, AuthChangeType>(
  Object.entries(TYPE).map(([type, tag]) => [tag, type as AuthChangeType]),
)

export type AuthChangeType = keyof typeof TYPE

/** A change to users, roles or the auth setting. Fields that its `type` does not need are omitted. */
export type AuthChange = {
  readonly type: AuthChangeType
  readonly user?: string
  readonly role?: string
  /** The bcrypt hash of the user's password. Empty for a user without a password. */
  readonly passwordHash?: string
  readonly permission?: Permission
}

type Stored = Omit<AuthChange, 'type'> & { readonly type: number }

const CHANGE: MessageCodec<Stored> = message('AuthChange', {
  type: enumField(1),
  user: optional(stringField(2)),
  role: optional(stringField(3)),
  passwordHash: optional(stringField(4)),
  permission: messageField(5, PERMISSION),
})

export function encodeAuthChange(change: AuthChange): Uint8Array {
  return CHANGE.encode({ ...change, type: TYPE[change.type] })
}

export function decodeAuthChange(bytes: Uint8Array): Result<AuthChange> {
  const decoded = CHANGE.decode(bytes)
  if (!decoded.ok) return decoded
  const type = TYPES.get(decoded.value.type)
  if (type === undefined)
    return err(failure('protocol-error', `the change of users and roles has the unknown type ${decoded.value.type}`))
  return ok({ ...decoded.value, type })
}

/** `passwordRevision` is the auth revision at which the password was set. It invalidates older tokens. */
export type UserRecord = {
  readonly name: string
  /** A bcrypt hash. Empty for a user who authenticates by client certificate instead of a password. */
  readonly passwordHash: string
  readonly passwordRevision: number
  /** The user's roles, sorted by name. */
  readonly roles: readonly string[]
}
export type RoleRecord = { readonly name: string; readonly permissions: readonly Permission[] }
/** Whether authentication is enabled, and the auth revision, which increases with every change to users or roles. */
export type AuthRecord = { readonly isEnabled: boolean; readonly revision: number }

export const USER_RECORD: MessageCodec<UserRecord> = message('User', {
  name: stringField(1),
  passwordHash: stringField(2),
  passwordRevision: uint64Field(3),
  roles: repeatedField(4, STRING),
})
export const ROLE_RECORD: MessageCodec<RoleRecord> = message('Role', {
  name: stringField(1),
  permissions: repeatedField(2, PERMISSION),
})
export const AUTH_RECORD: MessageCodec<AuthRecord> = message('Auth', {
  isEnabled: boolField(1),
  revision: uint64Field(2),
})
