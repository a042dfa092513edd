/**
 * A server inside an application's process, for `Skein.start`. Start with `embedded.ts`.
 *
 * Guarantees: (1) a server that fails emits `failed` and closes; (2) one in a worker thread keeps sending heartbeats
 * while the application's event loop is blocked.
 *
 * Never: exits the application's process.
 */
export type { EmbeddedServer, ServerHandle, SingleServerOptions, StartOptions } from './embedded.ts'
export { startInProcess, startInThread } from './embedded.ts'
export { awaitQuorum } from './ready.ts'
export { serializable } from './serializable.ts'
export { checkStartOptions, keyOf } from './start-options.ts'
