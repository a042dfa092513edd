/** gRPC's standard health check. Source: grpc.health.v1, `health.proto`. */
import { enumField, message, stringField, type MessageCodec } from './protobuf-message.ts'

export const HEALTH_CHECK_PATH = '/grpc.health.v1.Health/Check'

/** The value SERVING of the enum `ServingStatus`. */
export const SERVING = 1

/** An empty `service` asks for the server as a whole. */
type HealthCheckRequest = { readonly service: string }
type HealthCheckResponse = { readonly status: number }

export const HEALTH_CHECK_REQUEST: MessageCodec<HealthCheckRequest> = message('HealthCheckRequest', {
  service: stringField(1),
})
export const HEALTH_CHECK_RESPONSE: MessageCodec<HealthCheckResponse> = message('HealthCheckResponse', {
  status: enumField(1),
})
