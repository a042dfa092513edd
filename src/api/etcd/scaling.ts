/** skein.v1.Scaling and `GET /scale`: the cluster's size and its policy. */
import type { Result } from '../../platform/base/index.ts'
import type { Call, HttpResponse, UnaryHandler } from '../listener/index.ts'
import type { Scaling } from '../../cluster/spaces/index.ts'
import type { ScalingStatus } from '../../protocol/wire/index.ts'
import { SCALING_PATHS, SCALING_STATUS, SCALING_STATUS_REQUEST, SET_POLICY_REQUEST } from '../../protocol/wire/index.ts'
import { rejectCall, sessionOf } from './call.ts'
import { json } from './http.ts'

export function scalingHandlers(scaling: Scaling): ReadonlyMap<string, UnaryHandler> {
  const respond = (call: Call, result: Result<ScalingStatus>): void =>
    result.ok ? call.respond([SCALING_STATUS.encode(result.value)]) : rejectCall(call, result.error)
  const status: UnaryHandler = (bytes, call) => {
    const request = SCALING_STATUS_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const local = scaling.current()
    // A refusal is final, so even that of a serializable read needs the barrier.
    if (request.value.serializable && local.ok) return respond(call, local)
    return scaling.status(call.deadlineMs, (result) => respond(call, result))
  }
  const setPolicy: UnaryHandler = (bytes, call) => {
    const request = SET_POLICY_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    return scaling.setPolicy(request.value.policy, session.value, call.deadlineMs, (result) => respond(call, result))
  }
  return new Map([
    [SCALING_PATHS.status, status],
    [SCALING_PATHS.setPolicy, setPolicy],
  ])
}

/** Answers `GET /scale` from this server's metadata. Like `/metrics`, it needs no user, and names no key. */
export function scalePage(scaling: Scaling): HttpResponse {
  const status = scaling.current()
  return status.ok ? json(200, status.value) : json(501, { error: status.error.message })
}
