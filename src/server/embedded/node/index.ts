/**
 * Runs an embedded server on Node.js, or in the lab's sandbox. Start with `start.ts`.
 *
 * Guarantees: (1) a server in a worker thread keeps sending heartbeats while the application's event loop is blocked.
 *
 * Never: exits the application's process, except for `Skein.open` after a stop signal, or if the server's thread hangs.
 */
export { openOnNode } from './open.ts'
export { startOnNode } from './start.ts'
