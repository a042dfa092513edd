/** The distributed tracing interface. Tracing never affects behaviour. */
import type { Address } from './network.ts'

export interface Span {
  /** Ends the span. Called once, with the gRPC status of the call. */
  end(code: number, message: string | undefined): void
}

export interface Tracing {
  /**
   * Starts a client span as a child of the active span. `carry` receives the trace context metadata to send. Returns
   * undefined if the span is not recorded.
   */
  client(path: string, server: Address, carry: (name: string, value: string) => void): Span | undefined
  /** Starts a server span. `carried` is the call's metadata, with the trace context. */
  server(path: string, carried: ReadonlyMap<string, string>): Span | undefined
}
