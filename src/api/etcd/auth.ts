/**
 * etcdserverpb.Auth, all 17 RPCs, on the users and roles of the call's space. Root-only changes are authorized at apply
 * time. Reads are linearizable. Source: etcd 3.5 `server/etcdserver/api/v3rpc/auth.go`, `apply_auth.go`.
 */
import { err, failure, fromBase64, ok, text, type Result } from '../../platform/base/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import { unknownRole, unknownUser, type AuthView, type Requests } from '../../cluster/member/index.ts'
import type { AuthChange } from '../../protocol/wire/index.ts'
import type { NamesRequest, UserAddRequest } from '../../protocol/etcd/index.ts'
import {
  AUTHENTICATE_REQUEST,
  GRANT_PERMISSION_REQUEST,
  NAMES_REQUEST,
  REVOKE_PERMISSION_REQUEST,
  USER_ADD_REQUEST,
  AUTHENTICATE_RESPONSE,
  AUTH_STATUS_RESPONSE,
  NAME_LIST_RESPONSE,
  PERMISSIONS_RESPONSE,
} from '../../protocol/etcd/index.ts'
import { respondWith, rejectCall, sessionOf } from './call.ts'

type AuthRequest = { readonly change: AuthChange; readonly password?: string }

export function authHandlers(requests: Requests): ReadonlyMap<string, UnaryHandler> {
  const { users } = requests
  const changing =
    <Request>(
      decode: (bytes: Uint8Array) => Result<Request>,
      toChange: (request: Request) => AuthRequest,
    ): UnaryHandler =>
    (bytes, call) => {
      const request = decode(bytes)
      if (!request.ok) return rejectCall(call, request.error)
      const session = sessionOf(call)
      if (!session.ok) return rejectCall(call, session.error)
      const { change, password } = toChange(request.value)
      return users.change({ change, password, by: call, session: session.value }, call.deadlineMs, (result) =>
        respondWith(requests, call, result),
      )
    }
  const named = (toChange: (names: NamesRequest) => AuthChange): UnaryHandler =>
    changing(NAMES_REQUEST.decode, (names) => ({ change: toChange(names) }))

  const reading =
    (find: (view: AuthView, names: NamesRequest) => Result<Uint8Array>): UnaryHandler =>
    (bytes, call) => {
      const request = NAMES_REQUEST.decode(bytes)
      if (!request.ok) return rejectCall(call, request.error)
      return users.readAuth(call, call.deadlineMs, (result) => {
        const body = result.ok ? find(result.value, request.value) : result
        respondWith(requests, call, body.ok ? ok({ body: body.value, revision: requests.status().revision }) : body)
      })
    }
  const readingAsRoot = (find: (view: AuthView) => Uint8Array): UnaryHandler =>
    reading((view) => (view.rootRefusal === undefined ? ok(find(view)) : err(view.rootRefusal)))

  const authenticate: UnaryHandler = (bytes, call) => {
    const request = AUTHENTICATE_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const { name, password } = request.value
    return users.login(name, password, call.deadlineMs, (result) => {
      const body = result.ok ? ok(AUTHENTICATE_RESPONSE.encode({ token: result.value })) : result
      respondWith(requests, call, body.ok ? ok({ body: body.value, revision: requests.status().revision }) : body)
    })
  }

  return new Map<string, UnaryHandler>(
    Object.entries({
      Authenticate: authenticate,
      AuthEnable: named(() => ({ type: 'enable' })),
      AuthDisable: named(() => ({ type: 'disable' })),
      AuthStatus: readingAsRoot(({ auth }) =>
        AUTH_STATUS_RESPONSE.encode({ enabled: auth.isEnabled, authRevision: auth.revision }),
      ),
      UserAdd: changing(decodeNewUser, ({ name, password, options, passwordHash }) => ({
        change: { type: 'userAdd', user: name, passwordHash },
        ...(options?.noPassword !== true && passwordHash === '' && { password }),
      })),
      UserGet: reading(userGet),
      UserList: readingAsRoot(({ auth }) => NAME_LIST_RESPONSE.encode({ names: auth.userNames() })),
      UserDelete: named(({ first }) => ({ type: 'userDelete', user: first })),
      UserChangePassword: changing(NAMES_REQUEST.decode, ({ first, second }) => ({
        change: { type: 'userChangePassword', user: first },
        password: second,
      })),
      UserGrantRole: named(({ first, second }) => ({ type: 'userGrantRole', user: first, role: second })),
      UserRevokeRole: named(({ first, second }) => ({ type: 'userRevokeRole', user: first, role: second })),
      RoleAdd: named(({ first }) => ({ type: 'roleAdd', role: first })),
      RoleGet: reading(roleGet),
      RoleList: readingAsRoot(({ auth }) => NAME_LIST_RESPONSE.encode({ names: auth.roleNames() })),
      RoleDelete: named(({ first }) => ({ type: 'roleDelete', role: first })),
      RoleGrantPermission: changing(GRANT_PERMISSION_REQUEST.decode, ({ name, permission }) => ({
        change: { type: 'roleGrantPermission', role: name, ...(permission && { permission }) },
      })),
      RoleRevokePermission: changing(REVOKE_PERMISSION_REQUEST.decode, ({ role, key, rangeEnd }) => ({
        change: { type: 'roleRevokePermission', role, permission: { type: 0, key, rangeEnd } },
      })),
    }).map(([name, handler]) => [`/etcdserverpb.Auth/${name}`, handler]),
  )
}

const BCRYPT_HASH = /^\$2[aby]\$(?:0[4-9]|[12]\d|3[01])\$[./\dA-Za-z]{53}$/

/** Accepts a bcrypt hash instead of a password, because a backup being restored has only hashes. */
function decodeNewUser(bytes: Uint8Array): Result<UserAddRequest & { readonly passwordHash: string }> {
  const request = USER_ADD_REQUEST.decode(bytes)
  if (!request.ok) return request
  const { password, hashedPassword = '', options } = request.value
  if (hashedPassword === '' || password !== '' || options?.noPassword === true)
    return ok({ ...request.value, passwordHash: '' })
  const hash = fromBase64(hashedPassword)
  const passwordHash = hash === undefined ? '' : text(hash)
  if (BCRYPT_HASH.test(passwordHash)) return ok({ ...request.value, passwordHash })
  return err(failure('invalid-request', 'hashedPassword must be a bcrypt hash, in base64'))
}

/** Users may read their own record. An anonymous call has the empty name, which no user can have. */
function userGet({ auth, caller, rootRefusal: refusal }: AuthView, { first: name }: NamesRequest): Result<Uint8Array> {
  if (refusal !== undefined && (caller?.name ?? '') !== name) return err(refusal)
  const user = auth.user(name)
  return user === undefined ? unknownUser(name) : ok(NAME_LIST_RESPONSE.encode({ names: user.roles }))
}

/** Users may read the roles granted to them. */
function roleGet({ auth, caller, rootRefusal: refusal }: AuthView, { first: name }: NamesRequest): Result<Uint8Array> {
  const callerRecord = caller === undefined ? undefined : auth.user(caller.name)
  if (refusal !== undefined && callerRecord?.roles.includes(name) !== true) return err(refusal)
  const role = auth.role(name)
  return role === undefined ? unknownRole(name) : ok(PERMISSIONS_RESPONSE.encode({ permissions: role.permissions }))
}
