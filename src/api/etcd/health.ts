/**
 * grpc.health.v1.Health/Check. As in etcd 3.4, a server that responds is healthy: supervisors restart servers that fail
 * this check, so it must pass without a quorum. `/readyz` and `/health` report readiness and alarms.
 */
import type { UnaryHandler } from '../listener/index.ts'
import { HEALTH_CHECK_REQUEST, HEALTH_CHECK_RESPONSE, SERVING } from '../../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { rejectCall } from './call.ts'

export const checkHealth: UnaryHandler = (bytes, call) => {
  const request = HEALTH_CHECK_REQUEST.decode(bytes)
  if (!request.ok) return rejectCall(call, request.error)
  // As in etcd, only the empty service name is known.
  if (request.value.service !== '') return call.fail({ code: GRPC_STATUS.notFound, message: 'unknown service' })
  return call.respond([HEALTH_CHECK_RESPONSE.encode({ status: SERVING })])
}
