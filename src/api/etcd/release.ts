/** Serves `skein member release`. */
import { EMPTY, failure, type Done, type MemberId } from '../../platform/base/index.ts'
import { MEMBER_ID_REQUEST } from '../../protocol/etcd/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import { rejectCall } from './call.ts'

export function releaseHandler(self: MemberId, release: (done: Done<void>) => void): UnaryHandler {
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
