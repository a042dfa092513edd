/** skein.v1.Store/History: past changes of keys, with timestamps and users. */
import { validateRange } from '../../storage/mvcc/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { decodeHistoryRequest, HISTORY_PATH } from '../../protocol/wire/index.ts'
import { answer, rejectCall } from './call.ts'

export function historyHandlers(requests: Requests): ReadonlyMap<string, UnaryHandler> {
  const history: UnaryHandler = (bytes, call) => {
    const request = decodeHistoryRequest(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const { key, rangeEnd } = request.value
    const valid = validateRange({ ...RANGE_DEFAULTS, key, rangeEnd })
    if (!valid.ok) return rejectCall(call, valid.error)
    const now = requests.timeOfChanges()
    if (!now.ok) return rejectCall(call, now.error)
    return requests.read(
      {
        by: call,
        request: { ...request.value, nowMs: now.value },
        serializable: false,
        deadlineMs: call.deadlineMs,
        client: call.client,
        cancelled: () => call.cancelled,
        hasRoom: (callback) => call.hasRoom(callback),
      },
      (result) => answer(requests, call, result),
    )
  }
  return new Map([[HISTORY_PATH, history]])
}
