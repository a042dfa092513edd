/**
 * etcdserverpb.Maintenance/Downgrade. Every version that a cluster can roll back to speaks etcd 3.5, so no target is valid
 * and no downgrade is ever in progress. Source: etcd 3.5 `server/etcdserver/v3_server.go`.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import { DOWNGRADE_REQUEST, DOWNGRADE_ACTION } from '../../protocol/etcd/index.ts'
import { rejectCall } from './call.ts'
import { CLUSTER_VERSION } from './version.ts'

export function downgradeHandler(): UnaryHandler {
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
    if (isCancel) return rejectCall(call, NO_DOWNGRADE)
    const message = `the cluster cannot go back to ${target}: it speaks only ${CLUSTER_VERSION}`
    return rejectCall(call, named('ErrInvalidDowngradeTargetVersion', message))
  }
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
