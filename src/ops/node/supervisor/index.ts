/**
 * Runs a local cluster as child processes, for `skein up` and the demos. Start with `supervisor.ts`.
 *
 * Guarantees: (1) each server runs in its own process. Never: parses arguments.
 */
export {
  addressesOf,
  completed,
  DEFAULT_PORT,
  DEFAULT_SERVERS,
  makeDataDirectory,
  MAX_SERVERS,
  openClusterDirectory,
  otherPort,
  readClusterFile,
  rejectForeignFiles,
  serverAddress,
  serverName,
} from './cluster-directory.ts'
export type { ClusterDirectory } from './cluster-directory.ts'
export { openControl, sendControlRequest } from './control-socket.ts'
export type { Control, ControlResponse, ControlCommand, ControlRequest } from './control-socket.ts'
export { createSupervisor } from './supervisor.ts'
export type { NotStarted, ServerView, Supervisor } from './supervisor.ts'
