/**
 * Until users or client certificates are enabled, a server serves only its owner: a process of its own user on
 * its machine, or a holder of a key that derives from the cluster key. Admission names no user.
 *
 * S3 requests and offline clients have signatures of their own, and plain HTTP serves only probes and metrics.
 */
import { failure, PHRASE, type Failure } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import type { Call, Services, StreamCall, StreamHandler, StreamHandlers, UnaryHandler } from '../api/listener/index.ts'
import type { ServerOptions } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import type { TlsOptions, World } from '../platform/world/index.ts'
import { HEALTH_CHECK_PATH } from '../protocol/etcd/index.ts'
import { DESCRIBE_PATH, DEVICE_PATHS, KEY_METADATA, PROVE_KEY_PATH } from '../protocol/wire/index.ts'
import { clientKeyOf } from '../replication/transport/index.ts'

const OPEN_PATHS: ReadonlySet<string> = new Set([
  DESCRIBE_PATH,
  PROVE_KEY_PATH,
  HEALTH_CHECK_PATH,
  DEVICE_PATHS.push,
  DEVICE_PATHS.pull,
])
const ANONYMOUS = { metadata: new Map<string, string>() } as const
/** etcd's clients show no hint, so the message has the remedies. */
const NOT_OWNER = failure(
  'authentication-failed',
  `${PHRASE.ownerOnly}, which excludes root, proxies, and any client whose user it cannot see: give this client the key that \`skein auth key\` prints (a command reads it from --data DIR), or enable users, or start the servers with --allow-anonymous`,
)
const UNCONFIRMED = failure('no-leader', `this server knows no leader; as far as it knows, ${NOT_OWNER.message}`)
/** Not final, because the client may be the owner, whose origin nothing has asked for while users were enabled. */
const REOPEN = failure('too-many-requests', 'users have been disabled: open the stream again')

type Caller = Pick<Call, 'metadata' | 'origin' | 'deadlineMs' | 'cancelled'>
type Handlers = Pick<Services, 'unary' | 'streaming'>

export interface OwnerGate {
  /** Puts the gate before the handlers of a port that has these TLS settings. */
  readonly guard: (handlers: Handlers, tls: TlsOptions | undefined) => Handlers
}

type Gate = {
  readonly world: World
  readonly server: Server
  readonly keys: ReadonlySet<string>
}

const hasUsers = ({ requests }: Server): boolean => requests.users.refusal('user', ANONYMOUS) !== undefined

const isOwner = ({ server, keys }: Gate, { origin, metadata }: Caller): boolean =>
  origin?.kind === 'owner' ||
  keys.has(metadata.get(KEY_METADATA) ?? '') ||
  server.spaces.isServer(metadata.get('token'))

const isAdmitted = (gate: Gate, caller: Caller): boolean =>
  caller.origin?.kind === 'owner' || hasUsers(gate.server) || isOwner(gate, caller)

/** Decides on a call that was not admitted at once. Users may just have been enabled, so a refusal follows a read barrier. */
function admit(gate: Gate, caller: Caller, done: (refusal: Failure | undefined) => void): void {
  const { requests } = gate.server
  const decide = (): void => {
    if (caller.cancelled) return undefined
    if (isAdmitted(gate, caller)) return done(undefined)
    if (requests.status().leader === undefined) return done(UNCONFIRMED)
    return requests.users.readAuth(ANONYMOUS, caller.deadlineMs, (barrier) => {
      if (isAdmitted(gate, caller)) return done(undefined)
      return done(barrier.ok ? NOT_OWNER : UNCONFIRMED)
    })
  }
  return caller.origin === undefined ? decide() : caller.origin.lookUp(decide)
}

const guardUnary =
  (gate: Gate, handler: UnaryHandler): UnaryHandler =>
  (message, call) => {
    if (isAdmitted(gate, call)) return handler(message, call)
    const kept = message.slice()
    return admit(gate, call, (refusal) => {
      if (refusal !== undefined) call.fail(toStatus(refusal))
      else if (!call.cancelled) handler(kept, call)
    })
  }

type StreamState =
  | { readonly type: 'waiting'; readonly events: ((handlers: StreamHandlers) => void)[] }
  | { readonly type: 'open'; readonly handlers: StreamHandlers; readonly isOwner: boolean }
  | { readonly type: 'closed' }

/** Holds a stream's messages until it is admitted. Another client than the owner must still be admitted at each message. */
function guardStream(gate: Gate, handler: StreamHandler, call: StreamCall): StreamHandlers {
  let state: StreamState = { type: 'waiting', events: [] }
  const deliver = (event: (handlers: StreamHandlers) => void): void => {
    if (state.type === 'waiting') state.events.push(event)
    else if (state.type === 'open' && !call.cancelled) event(state.handlers)
  }
  const cancel = (): void => {
    const last = state
    state = { type: 'closed' }
    if (last.type === 'open') last.handlers.onCancel()
  }
  const open = (): void => {
    if (state.type !== 'waiting') return
    const { events } = state
    state = { type: 'open', handlers: handler(call), isOwner: isOwner(gate, call) }
    for (const event of events) deliver(event)
  }
  const refuse = (refusal: Failure): void => {
    cancel()
    // A stream must not be finished before its handler has returned.
    gate.world.endOfTurn(() => call.finish(toStatus(refusal)))
  }

  if (isAdmitted(gate, call)) open()
  else {
    call.pause()
    admit(gate, call, (refusal) => {
      if (refusal !== undefined) return refuse(refusal)
      call.resume()
      return open()
    })
  }
  return {
    onMessage(message) {
      const isRevoked = state.type === 'open' && !state.isOwner && !isAdmitted(gate, call)
      return isRevoked ? refuse(REOPEN) : deliver((handlers) => handlers.onMessage(message))
    },
    onHalfClose: () => deliver((handlers) => handlers.onHalfClose()),
    onWritable: () => deliver((handlers) => handlers.onWritable()),
    onCancel: cancel,
  }
}

export function createOwnerGate(
  world: World,
  server: Server,
  { allowAnonymous, ownClientKey }: ServerOptions,
): OwnerGate {
  const keys = new Set(server.keys.all.map(clientKeyOf))
  if (ownClientKey !== undefined) keys.add(ownClientKey)
  const gate: Gate = { world, server, keys }
  const guardAll = <Handler>(
    handlers: ReadonlyMap<string, Handler>,
    guard: (handler: Handler) => Handler,
  ): ReadonlyMap<string, Handler> =>
    new Map(Array.from(handlers, ([path, handler]) => [path, OPEN_PATHS.has(path) ? handler : guard(handler)]))
  return {
    guard({ unary, streaming = new Map() }, tls) {
      if (allowAnonymous === true || tls?.requestClientCert === true) return { unary, streaming }
      return {
        unary: guardAll(unary, (handler) => guardUnary(gate, handler)),
        streaming: guardAll<StreamHandler>(
          streaming,
          (handler) => (call) => (isOwner(gate, call) ? handler(call) : guardStream(gate, handler, call)),
        ),
      }
    },
  }
}
