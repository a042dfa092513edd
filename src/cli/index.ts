/**
 * The `skein` command: starts and supervises servers, and is a client for the shell. Start with `commands.ts`.
 *
 * Guarantees: (1) Results go to stdout, progress and errors to stderr. Exit codes are never renumbered. (2) Every error
 * says what happened and one way to fix it. (3) No server outlives its supervisor, which stops all servers within two
 * seconds of a stop request. (4) A server that has exited is restarted only on request. Never: implements server
 * behaviour. It only connects the library to a process, its signals and its terminal.
 */
export { runCommandLine } from './dispatch.ts'
