/**
 * HTTP/1.1, HTTP/2 and gRPC as sans-I/O state machines: bytes in, events and bytes out.
 * Start with `http2.ts` (one connection), then `grpc-server.ts` (its streams as calls).
 *
 * Guarantees: (1) malformed input closes the stream or connection with the RFC's error code and never throws; (2)
 * tables, header lists, buffered bodies and work that a peer can trigger cheaply are bounded; (3) flow control delays a
 * body but never loses or duplicates data.
 * Never: does I/O, reads a clock, or interprets a message.
 * Source: RFC 6455, RFC 9110 to 9113, RFC 7541, and "gRPC over HTTP2".
 */
export {
  GRPC_STATUS,
  type GrpcCall,
  type GrpcClientConnection,
  type GrpcLimits,
  type GrpcServerConnection,
  type GrpcServerHandlers,
  type GrpcStatus,
  type HttpExchange,
  type HttpReply,
  type HttpRequest,
  type Metadata,
} from './grpc-types.ts'
export { httpDate, isoDate, parseBasicDate, parseHttpDate, parseIsoDate } from './dates.ts'
export { createGrpcClient } from './grpc-client.ts'
export { createHttpGetConnection } from './http-get.ts'
export { decodeGrpcMessage, encodeGrpcMessage, parseTimeout } from './grpc-message.ts'
export { createGrpcServer } from './grpc-server.ts'
export { encodeRequestHead, Http1ResponseReader, type Http1ResponseHead } from './http1-client.ts'
export { trimWhitespace } from './http1-head.ts'
export { Http1Server } from './http1-server.ts'
export { httpReason, httpStatusOf } from './http-status.ts'
export { type DetectedProtocol, detectProtocol } from './detect-protocol.ts'
export { SequencedMetadata } from './unary-frames.ts'
export { acceptWebSocket, CLOSE, closeFrame, messageHeader, pongFrame, WebSocketReader } from './websocket.ts'
