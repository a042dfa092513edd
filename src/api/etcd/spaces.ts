/**
 * skein.v1.Spaces: creates, moves, lists and deletes spaces. Any server accepts these calls and answers for the whole
 * cluster.
 */
import type { Result } from '../../platform/base/index.ts'
import type { Call, UnaryHandler } from '../listener/index.ts'
import type { ClientSession, SpaceUserView, SpaceView } from '../../protocol/wire/index.ts'
import type { Spaces } from '../../cluster/spaces/index.ts'
import {
  ALLOW_REQUEST,
  CREATE_SPACE_REQUEST,
  CREATE_SHARDED_REQUEST,
  SPLIT_SPACE_REQUEST,
  DELETE_SPACE_REQUEST,
  LEAD_SPACE_REQUEST,
  LIST_SPACES_REQUEST,
  SHARDS_REQUEST,
  DRAIN_REQUEST,
  MOVE_SPACE_REQUEST,
  SPACE_USERS_REQUEST,
  SPACES_RESPONSE,
  SPACE_USERS_RESPONSE,
  SPACE_PATHS,
} from '../../protocol/wire/index.ts'
import { rejectCall, sessionOf } from './call.ts'

/** Wraps the handler of a mutating RPC: decodes the request and the client's session first. */
function withRequest<Request>(
  decode: (bytes: Uint8Array) => Result<Request>,
  run: (request: Request, session: ClientSession | undefined, call: Call) => void,
): UnaryHandler {
  return (bytes, call) => {
    const request = decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    return run(request.value, session.value, call)
  }
}

export function spaceHandlers(spaces: Spaces): ReadonlyMap<string, UnaryHandler> {
  const respondSpace =
    (call: Call) =>
    (result: Result<SpaceView>): void => {
      if (result.ok) call.respond([SPACES_RESPONSE.encode({ spaces: [result.value], drained: [] })])
      else rejectCall(call, result.error)
    }
  const respondSpaces =
    (call: Call) =>
    (result: Result<readonly SpaceView[]>): void => {
      if (result.ok) call.respond([SPACES_RESPONSE.encode({ spaces: result.value, drained: spaces.drained() })])
      else rejectCall(call, result.error)
    }
  const respondUsers =
    (call: Call) =>
    (result: Result<readonly SpaceUserView[]>): void => {
      if (result.ok) call.respond([SPACE_USERS_RESPONSE.encode({ users: result.value })])
      else rejectCall(call, result.error)
    }
  const list: UnaryHandler = (bytes, call) => {
    const request = LIST_SPACES_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    return spaces.list(request.value, call, call.deadlineMs, respondSpaces(call))
  }

  const parts: UnaryHandler = (bytes, call) => {
    const request = SHARDS_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    return spaces.parts(request.value, call, call.deadlineMs, (result) =>
      result.ok
        ? call.respond([SPACES_RESPONSE.encode({ ...result.value, drained: [] })])
        : rejectCall(call, result.error),
    )
  }

  const users: UnaryHandler = (bytes, call) => {
    const request = SPACE_USERS_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    return spaces.users(request.value, call.deadlineMs, respondUsers(call))
  }

  const create = (how: Pick<Parameters<Spaces['create']>[0], 'kind' | 'isReserved'>): UnaryHandler =>
    withRequest(CREATE_SPACE_REQUEST.decode, (ask, session, call) =>
      spaces.create({ ...ask, ...how }, session, call.deadlineMs, respondSpace(call)),
    )

  return new Map([
    [SPACE_PATHS.create, create({})],
    [SPACE_PATHS.createAvailable, create({ kind: 'available' })],
    [SPACE_PATHS.reserve, create({ isReserved: true })],
    [
      SPACE_PATHS.resize,
      withRequest(CREATE_SPACE_REQUEST.decode, (ask, session, call) =>
        spaces.resize(ask, session, call.deadlineMs, respondSpace(call)),
      ),
    ],
    [
      SPACE_PATHS.move,
      withRequest(MOVE_SPACE_REQUEST.decode, (ask, session, call) =>
        spaces.move(ask, session, call.deadlineMs, respondSpace(call)),
      ),
    ],
    [
      SPACE_PATHS.lead,
      withRequest(LEAD_SPACE_REQUEST.decode, (ask, session, call) =>
        spaces.lead(ask, session, call.deadlineMs, respondSpace(call)),
      ),
    ],
    [
      SPACE_PATHS.drain,
      withRequest(DRAIN_REQUEST.decode, (ask, session, call) =>
        spaces.drain(ask, session, call.deadlineMs, respondSpaces(call)),
      ),
    ],
    [
      SPACE_PATHS.delete,
      withRequest(DELETE_SPACE_REQUEST.decode, ({ name }, session, call) =>
        spaces.delete(name, session, call.deadlineMs, respondSpace(call)),
      ),
    ],
    [
      SPACE_PATHS.allow,
      withRequest(ALLOW_REQUEST.decode, (ask, session, call) =>
        spaces.allow(ask, session, call.deadlineMs, respondUsers(call)),
      ),
    ],
    [
      SPACE_PATHS.createWide,
      withRequest(CREATE_SHARDED_REQUEST.decode, (ask, session, call) =>
        spaces.createSharded(ask, session, call.deadlineMs, respondSpaces(call)),
      ),
    ],
    [
      SPACE_PATHS.cut,
      withRequest(SPLIT_SPACE_REQUEST.decode, (ask, session, call) =>
        spaces.cut(ask, session, call.deadlineMs, respondSpace(call)),
      ),
    ],
    [SPACE_PATHS.parts, parts],
    [SPACE_PATHS.users, users],
    [SPACE_PATHS.list, list],
  ])
}
