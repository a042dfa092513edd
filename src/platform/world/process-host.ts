/** What `Skein.open` needs from the operating system beyond a `World`. */
import type { Address } from './network.ts'

/** The file system of a data directory. */
export type Place = {
  /** Whether one kernel sees every process that opens it. Only then does a socket that refuses prove a death. */
  readonly isLocal: boolean
  /** The name of a known network file system. */
  readonly network: string | undefined
  /** Where it is, if a deploy or a reboot erases that. */
  readonly ephemeral: string | undefined
}

/** A data directory that several processes have opened. Its methods reject with a `SkeinError`. */
export interface SharedDirectory {
  /** The server's Unix sockets. */
  readonly sockets: { readonly clients: Address; readonly status: Address }
  /**
   * Takes the right to start the server, and returns its release. Undefined if another process has it. The server still
   * takes the directory lock. Rejects for a script of another user, whose files would lock the owner out.
   */
  claim(isApplication: boolean): Promise<(() => void) | undefined>
  /** Announces that this process takes over as soon as the server ends, and returns the withdrawal. */
  standBy(): Promise<() => void>
  hasStandby(): Promise<boolean>
  /** For a guest with the claim. `yieldServer` resolves once it has stopped its server, or has declined. Returns the withdrawal. */
  offerServer(yieldServer: () => Promise<void>): Promise<() => void>
  /** Asks a guest that runs the server to stop it, and resolves with its response. At once if no guest runs it. */
  requestServer(signal: AbortSignal): Promise<void>
  /** Calls `listener` once, within seconds, if the directory is deleted or replaced before `close`. */
  onRemoved(listener: () => void): void
  /** Call it after the server has closed its sockets. */
  close(): void
}

/** The part of the application to which the running code belongs. */
export type Callee =
  | { readonly type: 'job' }
  /** `stops` collects what ends the workers that the hook starts. */
  | { readonly type: 'onStart'; readonly stops: (() => void)[] }
  | { readonly type: 'onDrain' }
  /** What a request starts inherits its context, and may outlive its response. */
  | { readonly type: 'request'; readonly hasResponded: () => boolean }
  /** A handler of a stop signal, or the `close` callback of a server after one. */
  | { readonly type: 'shutdown' }

export type CallContext = { run<T>(callee: Callee, body: () => T): T; getStore(): Callee | undefined }

/** Keeps the process alive, or lets it exit. It begins as held. */
export type EventLoopHold = { set(isHeld: boolean): void; close(): void }

/** A SIGTERM or SIGINT that is being handled. */
export type StopSignal = {
  /** Whether the application has a handler of its own, which may need the store until it exits. */
  readonly hasOtherHandler: boolean
  /** Makes the process exit with 1. */
  readonly fail?: () => void
  /** Resolves once the application has tried to end its process. */
  readonly exiting: Promise<void>
  /** Resolves once the process's HTTP servers have finished their requests. */
  readonly drained: () => Promise<unknown>
  /** Aborted by a second Ctrl-C. */
  readonly hurry: AbortSignal
}
