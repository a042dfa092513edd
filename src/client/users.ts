/** User and role calls (etcd's Auth service). On a space's client they manage that space's users. */
import { EMPTY, ok, PHRASE, SkeinError, toBase64, utf8, type Result } from '../platform/base/index.ts'
import {
  AUTHENTICATE_RESPONSE,
  AUTH_STATUS_RESPONSE,
  NAME_LIST_RESPONSE,
  PERMISSIONS_RESPONSE,
  AUTHENTICATE_REQUEST,
  GRANT_PERMISSION_REQUEST,
  NAMES_REQUEST,
  REVOKE_PERMISSION_REQUEST,
  USER_ADD_REQUEST,
  PERMISSION_TYPE,
} from '../protocol/etcd/index.ts'
import { keysOf } from './base/bytes.ts'
import type { Call, CallOptions } from './rpc/index.ts'
import type { Keys } from './base/types.ts'
import { encodeWritableName } from './base/well-formed-names.ts'

/** Makes a call repeatable, for a set-up that every instance runs at each start. */
export type IfNotExists = {
  /** Succeeds if it exists already, and then changes nothing. Default: false. */
  readonly ifNotExists?: boolean
}

/** The kind of access that a role's permission grants on a key range. */
export type PermissionType = 'read' | 'write' | 'readwrite'

/** A role's permission on a key or key range. */
export type RolePermission = {
  /** The kind of access. */
  readonly right: PermissionType
  /** The only key, or the first key of the range. */
  readonly key: Uint8Array
  /** The exclusive end of the permitted key range. Empty for a single key; a zero byte means all keys from `key` on. */
  readonly rangeEnd: Uint8Array
}

/**
 * Role-based access control: users have roles, and roles have permissions on key ranges. The role `root` may do
 * everything. Changes reject with `permission-denied` unless the caller is root, or with `invalid-request`.
 *
 * ```ts
 * await client.users.add('root', 'a long password')
 * await client.users.grant('root', 'root')
 * await client.users.enable()
 * ```
 */
export interface UserCalls {
  /**
   * Exchanges a password for an auth token, which other clients of the same space can pass as `auth.token`. A client
   * with `auth` does this automatically.
   */
  login(name: string, password: string, options?: CallOptions): Promise<string>
  /** Enables authentication, so that every call needs a user. A user `root` with the role `root` must exist. */
  enable(options?: CallOptions): Promise<void>
  /** Disables authentication. */
  disable(options?: CallOptions): Promise<void>
  /** Resolves with whether auth is enabled, and the auth revision, which grows with each user or role change. */
  status(options?: CallOptions): Promise<{ readonly enabled: boolean; readonly revision: number }>
  /**
   * Adds a user. Without a password, the user can only authenticate with a certificate that has this common name.
   * Instead of the password you can give its bcrypt hash, for example from another system. With `ifNotExists`, an existing
   * user keeps their password.
   */
  add(name: string, password?: string | { readonly hash: string }, options?: CallOptions & IfNotExists): Promise<void>
  /** Deletes a user. */
  delete(name: string, options?: CallOptions): Promise<void>
  /** Changes a user's password and invalidates their auth tokens. */
  changePassword(name: string, password: string, options?: CallOptions): Promise<void>
  /** Lists the users' names. */
  list(options?: CallOptions): Promise<readonly string[]>
  /** Resolves with the names of a user's roles. */
  get(name: string, options?: CallOptions): Promise<readonly string[]>
  /** Gives a user a role. */
  grant(user: string, role: string, options?: CallOptions): Promise<void>
  /** Takes a role away from a user. */
  revoke(user: string, role: string, options?: CallOptions): Promise<void>
  /** Manages roles and their permissions. */
  readonly roles: {
    /** Creates a role without permissions. */
    add(name: string, options?: CallOptions & IfNotExists): Promise<void>
    /** Deletes a role, which all users lose. */
    delete(name: string, options?: CallOptions): Promise<void>
    /** Lists the roles' names. */
    list(options?: CallOptions): Promise<readonly string[]>
    /** Resolves with a role's permissions. */
    get(name: string, options?: CallOptions): Promise<readonly RolePermission[]>
    /** Grants the role a permission on these keys, replacing any on exactly the same range. */
    allow(role: string, permission: PermissionType, keys: Keys, options?: CallOptions): Promise<void>
    /** Revokes the role's permission on exactly this key range. */
    disallow(role: string, keys: Keys, options?: CallOptions): Promise<void>
  }
}

const TYPES: Readonly<Record<PermissionType, number>> = {
  read: PERMISSION_TYPE.read,
  write: PERMISSION_TYPE.write,
  readwrite: PERMISSION_TYPE.readWrite,
}

const PATH = '/etcdserverpb.Auth'
/** A decoder for Auth responses that have only a header, which it ignores. */
const nothing = (): Result<object> => ok({})

export function createUserCalls(call: Call): UserCalls {
  const change = async (method: string, message: Uint8Array, options: CallOptions | undefined): Promise<void> => {
    await call({ path: `${PATH}/${method}`, message, writes: true, decode: nothing }, options)
  }
  const create = async (method: string, message: Uint8Array, options?: CallOptions & IfNotExists): Promise<void> =>
    change(method, message, options).catch((error: unknown) => {
      const exists =
        error instanceof SkeinError && error.code === 'invalid-request' && error.message.includes(PHRASE.nameExists)
      if (!exists || options?.ifNotExists !== true) throw error
    })
  const names = (first: string, second = ''): Uint8Array => NAMES_REQUEST.encode({ first, second })
  const invoke = async <T>(
    method: string,
    message: Uint8Array,
    decode: (bytes: Uint8Array) => Result<T>,
    options: CallOptions | undefined,
  ): Promise<T> => call({ path: `${PATH}/${method}`, message, writes: false, decode }, options)
  const namesOf = async (method: string, name: string, options: CallOptions | undefined): Promise<readonly string[]> =>
    (await invoke(method, names(name), NAME_LIST_RESPONSE.decode, options)).names

  return {
    async login(name, password, options) {
      const message = AUTHENTICATE_REQUEST.encode({ name, password })
      return (await invoke('Authenticate', message, AUTHENTICATE_RESPONSE.decode, options)).token
    },
    enable: async (options) => change('AuthEnable', EMPTY, options),
    disable: async (options) => change('AuthDisable', EMPTY, options),
    async status(options) {
      const { enabled, authRevision } = await invoke('AuthStatus', EMPTY, AUTH_STATUS_RESPONSE.decode, options)
      return { enabled, revision: authRevision }
    },
    async add(name, password, options) {
      const given =
        typeof password === 'object'
          ? { password: '', hashedPassword: toBase64(utf8(password.hash)) }
          : { password: password ?? '' }
      encodeWritableName('the name', name)
      const request = { name, ...given, options: { noPassword: password === undefined } }
      await create('UserAdd', USER_ADD_REQUEST.encode(request), options)
    },
    delete: async (name, options) => change('UserDelete', names(name), options),
    changePassword: async (name, password, options) => change('UserChangePassword', names(name, password), options),
    list: async (options) => namesOf('UserList', '', options),
    get: async (name, options) => namesOf('UserGet', name, options),
    grant: async (user, role, options) => change('UserGrantRole', names(user, role), options),
    revoke: async (user, role, options) => change('UserRevokeRole', names(user, role), options),
    roles: {
      async add(name, options) {
        encodeWritableName('the name', name)
        await create('RoleAdd', names(name), options)
      },
      delete: async (name, options) => change('RoleDelete', names(name), options),
      list: async (options) => namesOf('RoleList', '', options),
      async get(name, options) {
        const { permissions } = await invoke('RoleGet', names(name), PERMISSIONS_RESPONSE.decode, options)
        return permissions.map(({ type, key, rangeEnd }) => ({
          right: permissionTypeOf(type),
          key: new Uint8Array(key),
          rangeEnd: new Uint8Array(rangeEnd),
        }))
      },
      async allow(role, right, keys, options) {
        const permission = { type: TYPES[right], ...keysOf(keys) }
        await change('RoleGrantPermission', GRANT_PERMISSION_REQUEST.encode({ name: role, permission }), options)
      },
      async disallow(role, keys, options) {
        await change('RoleRevokePermission', REVOKE_PERMISSION_REQUEST.encode({ role, ...keysOf(keys) }), options)
      },
    },
  }
}

function permissionTypeOf(type: number): PermissionType {
  if (type === PERMISSION_TYPE.readWrite) return 'readwrite'
  return type === PERMISSION_TYPE.write ? 'write' : 'read'
}
