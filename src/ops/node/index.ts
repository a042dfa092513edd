/**
 * Process-level helpers of the operational tools: temporary files, stop signals, child programs and command hints.
 * Start with `temporary.ts`.
 *
 * Guarantees: (1) temporary files are removed on exit and on stop signals. Never: handles a signal
 * on import, because a server's backup targets load this module too.
 */
export { commandLine, commandName, DEFAULT_DATA, EXIT_REMOVED } from './command.ts'
export { ignoreSecret, ignoreSecretInWorkTree } from './ignore-secret.ts'
export { runGuarded } from './guarded-program.ts'
export { hangupEnvironment, OUTLIVES_TERMINAL } from './nohup.ts'
export { listenForStop, STOP_SIGNALS, type StopSignals } from './stop-signals.ts'
export { makeDirectoryDurably, syncDirectory, type SyncFiles } from './sync-directory.ts'
export { temporaryAt, temporaryDirectory, withTemporaryDirectory } from './temporary.ts'
export type { Temporary } from './temporary.ts'
export { makeDirectoryFor, unwritable } from './write-errors.ts'
