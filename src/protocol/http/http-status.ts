/** HTTP reason phrases, and the mapping from gRPC codes to HTTP statuses. */
import { GRPC_STATUS } from './grpc-types.ts'

const REASONS: Readonly<Record<number, string>> = {
  101: 'Switching Protocols',
  200: 'OK',
  204: 'No Content',
  206: 'Partial Content',
  303: 'See Other',
  304: 'Not Modified',
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  405: 'Method Not Allowed',
  408: 'Request Timeout',
  409: 'Conflict',
  411: 'Length Required',
  412: 'Precondition Failed',
  413: 'Content Too Large',
  414: 'URI Too Long',
  416: 'Range Not Satisfiable',
  417: 'Expectation Failed',
  421: 'Misdirected Request',
  426: 'Upgrade Required',
  429: 'Too Many Requests',
  431: 'Request Header Fields Too Large',
  500: 'Internal Server Error',
  501: 'Not Implemented',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
  505: 'HTTP Version Not Supported',
  507: 'Insufficient Storage',
}

/**
 * Whether responses with this status never have a body (RFC 9110 section 6.4.1). Skein also omits their Content-Length.
 */
export function isBodiless(status: number): boolean {
  return status === 101 || status === 204 || status === 304
}

export function httpReason(status: number): string {
  return REASONS[status] ?? 'Other'
}

const OF_GRPC: Readonly<Record<number, number>> = {
  [GRPC_STATUS.ok]: 200,
  [GRPC_STATUS.cancelled]: 408,
  [GRPC_STATUS.invalidArgument]: 400,
  [GRPC_STATUS.deadlineExceeded]: 504,
  [GRPC_STATUS.notFound]: 404,
  [GRPC_STATUS.alreadyExists]: 409,
  [GRPC_STATUS.permissionDenied]: 403,
  [GRPC_STATUS.resourceExhausted]: 429,
  [GRPC_STATUS.failedPrecondition]: 400,
  [GRPC_STATUS.aborted]: 409,
  [GRPC_STATUS.outOfRange]: 400,
  [GRPC_STATUS.unimplemented]: 501,
  [GRPC_STATUS.unavailable]: 503,
  [GRPC_STATUS.unauthenticated]: 401,
}

/** Returns the HTTP status that grpc-gateway uses for a gRPC code (`runtime/errors.go`). */
export function httpStatusOf(grpcCode: number): number {
  return OF_GRPC[grpcCode] ?? 500
}
