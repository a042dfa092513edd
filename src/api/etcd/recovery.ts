/** The calls to one server by which an operator gets out of a stuck deploy or a lost quorum. */
import type { Server } from '../../cluster/spaces/index.ts'
import { EMPTY, failure, type Done, type MemberId } from '../../platform/base/index.ts'
import { MEMBER_ID_REQUEST } from '../../protocol/etcd/index.ts'
import { LOG_TAILS_PATH, LOG_TAILS_RESPONSE, RELEASE_PATH } from '../../protocol/wire/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import { rejectCall } from './call.ts'

export function recoveryHandlers(
  server: Pick<Server, 'memberId' | 'readLogTails'>,
  release: (done: Done<void>) => void,
): ReadonlyMap<string, UnaryHandler> {
  const logTails: UnaryHandler = (_bytes, call) =>
    server.readLogTails((tails) => call.respond([LOG_TAILS_RESPONSE.encode({ tails })]))
  return new Map([
    [RELEASE_PATH, releaseHandler(server.memberId, release)],
    [LOG_TAILS_PATH, logTails],
  ])
}

function releaseHandler(self: MemberId, release: (done: Done<void>) => void): UnaryHandler {
  return (bytes, call) => {
    const request = MEMBER_ID_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    // A successor may listen at the member's address.
    if (request.value.id !== self)
      return rejectCall(
        call,
        failure('invalid-request', 'cannot release the member: another one answers at its address'),
      )
    return release((released) => (released.ok ? call.respond([EMPTY]) : rejectCall(call, released.error)))
  }
}
