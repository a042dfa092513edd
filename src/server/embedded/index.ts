/**
 * A server inside an application's process, for `Skein.start`. Start with `life-cycle.ts`.
 *
 * Guarantees: (1) a server that fails emits `failed` and closes; (2) one in a worker thread keeps sending heartbeats
 * while the application's event loop is blocked.
 *
 * Never: exits the application's process.
 */
export { startEmbedded } from './life-cycle.ts'
export type {
  EmbeddedServer,
  Readiness,
  ReadyOptions,
  ServerHandle,
  ServerStopOptions,
  SingleServerOptions,
  StartOptions,
} from './types.ts'
