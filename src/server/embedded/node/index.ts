/**
 * Runs an embedded server on Node.js, or in the lab's sandbox. Start with `start.ts`.
 *
 * Guarantees: (1) a server in a worker thread keeps sending heartbeats while the application's event loop is blocked.
 *
 * Never: exits the application's process.
 */
export { openOnNode } from './open.ts'
export { startOnNode } from './start.ts'
