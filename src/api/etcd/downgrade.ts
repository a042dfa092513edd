/**
 * etcdserverpb.Maintenance/Downgrade: reports whether the cluster can return to the previous version. That depends only
 * on the feature level and needs no preparation, so `enable` acts like `validate` and `cancel` never finds a downgrade
 * in progress. Source: etcd 3.5 `server/etcdserver/v3_server.go`.
 */
import { describeLevel, err, failure, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { DOWNGRADE_REQUEST, DOWNGRADE_ACTION, DOWNGRADE_RESPONSE } from '../../protocol/etcd/index.ts'
import { respondWith, rejectCall } from './call.ts'
import { clusterVersion } from './version.ts'

/** The etcd API version of the previous Skein release. */
const PREVIOUS_VERSION = '3.4'

export function downgradeHandler(requests: Requests): UnaryHandler {
  return (bytes, call) => {
    const request = DOWNGRADE_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const { action, version } = request.value
    if (action < DOWNGRADE_ACTION.validate || action > DOWNGRADE_ACTION.cancel)
      return rejectCall(call, named('ErrUnknownMethod', `the downgrade request has the unknown action ${action}`))
    const isCancel = action === DOWNGRADE_ACTION.cancel
    const target = minorOf(version)
    if (!isCancel && target === undefined)
      return rejectCall(
        call,
        named('ErrWrongDowngradeVersionFormat', `${JSON.stringify(version)} is not a version like 3.4`),
      )
    // The feature level is stored in the membership, so read the membership linearizably.
    return requests.members(true, call.deadlineMs, (confirmed) => {
      if (!confirmed.ok) return rejectCall(call, confirmed.error)
      const validated = isCancel ? err(NO_DOWNGRADE) : validateDowngrade(requests, target)
      return respondWith(
        requests,
        call,
        validated.ok ? ok({ body: validated.value, revision: requests.status().revision }) : validated,
      )
    })
  }
}

function validateDowngrade(requests: Requests, target: string | undefined): Result<Uint8Array> {
  const now = clusterVersion(requests)
  const { level } = requests.status()
  if (now !== PREVIOUS_VERSION && target === PREVIOUS_VERSION && level === 0)
    return ok(DOWNGRADE_RESPONSE.encode({ version: `${now}.0` }))
  const reason =
    level > 0
      ? `the cluster uses ${describeLevel(level)}`
      : `it speaks ${now}, and nothing is older than ${PREVIOUS_VERSION}`
  return err(named('ErrInvalidDowngradeTargetVersion', `the cluster cannot go back to ${target}: ${reason}`))
}

function named(etcd: string, message: string): Failure {
  return failure('invalid-request', message, { etcd })
}

const NO_DOWNGRADE = named('ErrNoInflightDowngrade', 'no downgrade is under way')

/** Returns `3.4` for `3.4`, `3.4.1` and `3.4.0-rc.1`, and undefined for an invalid version. */
function minorOf(version: string): string | undefined {
  const match = /^(\d+)\.(\d+)(?:\.\d+(?:-[\dA-Za-z.-]+)?(?:\+[\dA-Za-z.-]+)?)?$/.exec(version)
  return match === null ? undefined : `${Number(match[1])}.${Number(match[2])}`
}
