/**
 * The client listener: detects a connection's protocol from its first bytes and connects that protocol's state machine
 * to the services.
 * Start with `listener.ts` (accepts connections), then `grpc-session.ts`.
 *
 * Guarantees: (1) one write per connection and turn; (2) every send queue is bounded: a client that stops reading gets
 * backpressure and is later disconnected; (3) peer connections are detected and handed on unchanged; (4) a drain
 * answers open calls and sends clients to other servers; (5) the number of client connections is bounded, and silent,
 * slow and half-open ones are closed; (6) every call is answered by its deadline.
 * Never: interprets a request.
 * Source: RFC 9113 section 3.4 (connection preface).
 */
export { overrideCall, overrideStream } from './call-overrides.ts'
export type { ClientOrigin } from './client-origin.ts'
export { NO_SNIFFING } from './http-router.ts'
export { openPort } from './listener.ts'
export { withChecksummedDials } from './checksummed-connection.ts'
export type {
  Call,
  ConsolePage,
  GatewayRoute,
  HttpResponse,
  HttpOutput,
  MethodStats,
  ObjectService,
  Port,
  PortOptions,
  PortStats,
  Services,
  SlicedResponse,
  StreamCall,
  StreamHandler,
  StreamHandlers,
  UnaryHandler,
  UnsignedObjectService,
} from './types.ts'
