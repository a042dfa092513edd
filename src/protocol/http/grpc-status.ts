/** Derives a call's gRPC status from the response of a server or proxy. */
import { decodeGrpcMessage } from './grpc-message.ts'
import { GRPC_STATUS, type GrpcStatus } from './grpc-types.ts'
import type { Header } from './hpack.ts'
import { ERROR } from './http2-constants.ts'

/** The gRPC status for an HTTP status that comes without a `grpc-status` (http-grpc-status-mapping.md). */
const HTTP_TO_GRPC: Readonly<Record<number, number>> = {
  400: GRPC_STATUS.internal,
  401: GRPC_STATUS.unauthenticated,
  403: GRPC_STATUS.permissionDenied,
  404: GRPC_STATUS.unimplemented,
  429: GRPC_STATUS.unavailable,
  502: GRPC_STATUS.unavailable,
  503: GRPC_STATUS.unavailable,
  504: GRPC_STATUS.unavailable,
}

/** The gRPC status for an error code of RST_STREAM (PROTOCOL-HTTP2.md, "Errors"). All others are `internal`. */
const RESET_TO_GRPC: Readonly<Record<number, number>> = {
  [ERROR.refusedStream]: GRPC_STATUS.unavailable,
  [ERROR.cancel]: GRPC_STATUS.cancelled,
  [ERROR.enhanceYourCalm]: GRPC_STATUS.resourceExhausted,
  [ERROR.inadequateSecurity]: GRPC_STATUS.permissionDenied,
}

/**
 * Reads `grpc-status` and `grpc-message` from trailers. Without `grpc-status`, both are derived from the HTTP status.
 */
export function readStatus(headers: readonly Header[], httpStatus: number): GrpcStatus {
  const metadata = new Map<string, string>()
  let code: number | undefined
  let message = ''
  for (const [name, value] of headers) {
    if (name === 'grpc-status') code = /^\d{1,9}$/.test(value) ? Number(value) : GRPC_STATUS.unknown
    else if (name === 'grpc-message') message = decodeGrpcMessage(value)
    else if (!name.startsWith(':')) {
      const known = metadata.get(name)
      metadata.set(name, known === undefined ? value : `${known},${value}`)
    }
  }
  if (code !== undefined) return { code, message, metadata }
  return { ...foreignStatus(httpStatus), metadata }
}

export function foreignStatus(httpStatus: number, contentType?: string): GrpcStatus {
  const type = contentType === undefined ? '' : ` and content-type ${JSON.stringify(contentType)}`
  return {
    httpStatus,
    code: HTTP_TO_GRPC[httpStatus] ?? GRPC_STATUS.unknown,
    message: `the server answered with HTTP status ${httpStatus}${type} and no grpc-status`,
  }
}

export function resetStatus(code: number): GrpcStatus {
  return {
    code: RESET_TO_GRPC[code] ?? GRPC_STATUS.internal,
    message: `the stream was reset with HTTP/2 error ${code}`,
  }
}
