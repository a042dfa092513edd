/** Derives the HTTP/2 and message reassembly limits from the gRPC limits. */
import type { PartialBytes } from './grpc-message.ts'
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

export function partialOf(limits: GrpcLimits): PartialBytes {
  const { maxPartialBytes, connectionWindowBytes, maxMessageBytes } = limits
  return { held: 0, limit: maxPartialBytes ?? 4 * Math.max(connectionWindowBytes, maxMessageBytes) }
}
