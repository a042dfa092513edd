/** skein.v1.Store/History: past changes of keys, with timestamps and users. */
import { concatBytes, failure, ok, text } from '../../platform/base/index.ts'
import { validateRange } from '../../storage/mvcc/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { HISTORY_LIMIT, HISTORY_REQUEST, QUOTA_FORECAST, HISTORY_PATH } from '../../protocol/wire/index.ts'
import { respondWith, rejectCall } from './call.ts'

export function historyHandlers(requests: Requests): ReadonlyMap<string, UnaryHandler> {
  const history: UnaryHandler = (bytes, call) => {
    const request = HISTORY_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const { key, rangeEnd, addedBytes = 0, pinnedRevision = 0, keepsJobOptions, compacts = false } = request.value
    const valid = validateRange({ ...RANGE_DEFAULTS, key, rangeEnd })
    if (!valid.ok) return rejectCall(call, valid.error)
    const now = requests.timeOfChanges()
    if (!now.ok) return rejectCall(call, now.error)
    return requests.read(
      {
        caller: call,
        request: { ...request.value, ...now.value },
        serializable: false,
        deadlineMs: call.deadlineMs,
        client: call.client,
        cancelled: () => call.cancelled,
        hasRoom: (callback) => call.hasRoom(callback),
      },
      (result) => {
        if (!result.ok) return respondWith(requests, call, result)
        const { body, revision } = result.value
        if (addedBytes === 0) {
          const limitedBy = request.value.boundsOnly ? requests.compactionReason() : undefined
          if (limitedBy === undefined) return respondWith(requests, call, result)
          return respondWith(
            requests,
            call,
            ok({ body: concatBytes([body, HISTORY_LIMIT.encode({ limitedBy })]), revision }),
          )
        }
        // Only an undo asks for a forecast, and does so before its first write.
        const queue =
          keepsJobOptions === true ? undefined : requests.queueWithPackedOptions({ key, rangeEnd }, pinnedRevision)
        if (queue !== undefined) {
          const cause = `this client would return the jobs of the queue ${text(queue)} without their retry options`
          return rejectCall(call, failure('invalid-request', `nothing was reverted: ${cause}. Upgrade it`))
        }
        return requests.forecastQuota({ addedBytes, pinnedRevision, compacts }, (forecast) =>
          respondWith(requests, call, ok({ body: concatBytes([body, QUOTA_FORECAST.encode(forecast)]), revision })),
        )
      },
    )
  }
  return new Map([[HISTORY_PATH, history]])
}
