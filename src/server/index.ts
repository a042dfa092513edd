/**
 * Assembles a running server from the member, the listener and the client APIs. Start with `start-server.ts`.
 *
 * Guarantees: (1) the same code runs standalone, embedded and in the simulator; (2) a failed start leaks no resources;
 * (3) `stop` is idempotent. Never: calls the operating system directly, or exits the process. Source: ARCHITECTURE.md,
 * architecture rule 5.
 */
export type { PageFiles } from './console.ts'
export { pageFile } from './console.ts'
export type { OpenArchiveTarget, StartServerOptions } from './continuous-backup.ts'
export { startServer } from './start-server.ts'
export type { StatusReport, SharedCondition } from './status-socket.ts'
