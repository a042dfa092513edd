/** The interface of a client session of any protocol, and the context that the listener gives it. */
import type { GrpcLimits } from '../../protocol/http/index.ts'
import type { Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'
import type { Backlog } from './output-backlog.ts'
import type { ClientOrigin } from './client-origin.ts'
import type { Flusher } from './flusher.ts'
import type { Method } from './methods.ts'
import type { LogRejection } from './rejection-log.ts'
import type { Services } from './types.ts'

export interface PortSession {
  readonly handlers: ConnectionHandlers
  /** Finishes open calls, rejects new ones, then closes the connection. */
  drain(): void
  end(): void
}

/** Counters that all sessions of one protocol share. */
export type SessionCounters = { openCalls: number; calls: number; receivedBytes: number; sentBytes: number }

export type SessionTimes = { readonly keepAliveMs: number; readonly timeoutMs: number }

export type SessionContext = {
  readonly world: World
  readonly connection: Connection
  /** The common name of the client certificate, if the listener requires one. */
  readonly commonName: string | undefined
  readonly origin: ClientOrigin
  readonly limits: GrpcLimits
  readonly times: SessionTimes
  readonly services: Services
  /** Whether plain HTTP requests get the Host check against DNS rebinding (`host-check.ts`). */
  readonly checksHost: boolean
  readonly demandsCertificates: boolean
  readonly methods: ReadonlyMap<string, Method>
  readonly flusher: Flusher
  /** Cache of gzipped static files, keyed by the uncompressed body and shared by all sessions. */
  readonly compressed: WeakMap<Uint8Array, Uint8Array>
  readonly backlog: Backlog
  readonly counters: SessionCounters
  readonly logRejection: LogRejection
  /**
   * Starts a gRPC session over an upgraded WebSocket. `bytes` is the data received after the upgrade request. Returns
   * the handlers for all further connection events.
   */
  readonly openWebSocket: (bytes: Uint8Array) => ConnectionHandlers
  readonly onEnd: () => void
}
