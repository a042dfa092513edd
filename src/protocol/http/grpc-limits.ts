/** Derives the HTTP/2 and message reassembly limits from the gRPC limits. */
import type { ReassemblyBudget } from './grpc-message.ts'
import type { GrpcLimits } from './grpc-types.ts'
import type { Http2Limits } from './http2-control.ts'

export function http2LimitsOf(limits: GrpcLimits): Http2Limits {
  return {
    maxConcurrentStreams: limits.maxConcurrentCalls,
    maxHeaderListBytes: limits.maxHeaderListBytes,
    streamWindowBytes: limits.callWindowBytes,
    connectionWindowBytes: limits.connectionWindowBytes,
    maxOutputBytes: limits.maxOutputBytes,
  }
}

export function reassemblyBudgetOf(limits: GrpcLimits): ReassemblyBudget {
  const { maxPartialBytes, connectionWindowBytes, maxMessageBytes } = limits
  return { held: 0, limit: maxPartialBytes ?? 4 * Math.max(connectionWindowBytes, maxMessageBytes) }
}
