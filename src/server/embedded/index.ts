/**
 * A server inside an application's process, for `Skein.start` and `Skein.open`. Start with `life-cycle.ts`, and then
 * `open/state.ts`.
 *
 * Guarantees: (1) a server that fails emits `failed` and closes; (2) all I/O goes through `Runtime`, so the simulator
 * runs the same life cycle.
 *
 * Never: exits the application's process, except for `Skein.open` after a stop signal, or if the server's thread hangs.
 */
export { inBackground, observed, type ConnectionChange, type OnConnection } from './background.ts'
export { startEmbedded } from './life-cycle.ts'
export { withLogWarnings } from './log-warnings.ts'
export { openSkein } from './open/open.ts'
export type { OpenedDirectory } from './open/opened-directory.ts'
export type { OpenHost, ServerObserver } from './open/host.ts'
export type { OpenedSkein, OpenOptions, TemporaryOptions } from './open/types.ts'
export { CANCELLED, createLatch, startError, type Hosted, type Lost, type OnEvent, type Runtime } from './runtime.ts'
export type {
  EmbeddedServer,
  Readiness,
  ReadyOptions,
  ServerHandle,
  ServerStopOptions,
  SingleServerOptions,
  StartOptions,
} from './types.ts'
export { LocalStores } from './local-stores.ts'
