/** What `Skein.open` needs from its process. `../node/open.ts` provides it. */
import type { Client, ClientOptions } from '../../../client/index.ts'
import type {
  CallContext,
  EventLoopHold,
  Network,
  Place,
  SharedDirectory,
  StopSignal,
  World,
} from '../../../platform/world/index.ts'
import type { OnConnection } from '../background.ts'
import type { Runtime } from '../runtime.ts'

export type ServerObserver = {
  readonly onConnection: OnConnection
  /** The server's thread cannot be ended, so no process can take over while this one lives. */
  readonly onHung: (why: string) => void
}

export type OpenHost = {
  readonly runtime: Runtime
  /** That of a server which does not keep the process alive. */
  readonly serverRuntime: (observer: ServerObserver) => Runtime
  /** Reports the message, and ends the process at once. */
  readonly kill: (message: string) => void
  /** Ends the process with an error, for its supervisor. */
  readonly exit: () => void
  /** Undefined where a process does not exit when it has nothing left to do. */
  readonly holdEventLoop: ((onIdle: () => void) => EventLoopHold) | undefined
  /** Its identity is that of this copy of the package. */
  readonly connectThrough: (
    networkOf: (world: World) => Network,
    options: ClientOptions,
    onFailed: (violation: Error) => void,
  ) => Client
  /** `NODE_ENV`. */
  readonly mode: string | undefined
  /** Whether Next.js, Nuxt or Vite runs the application. Elsewhere, nothing is taken for a repetition unless it has a name. */
  readonly hasFramework: boolean
  /** Whether the calling module's code may have changed since an earlier call. */
  readonly mayBeReload: boolean
  /** The file that has called `Skein.open`. */
  readonly file: string | undefined
  /** The application's files on the stack. */
  readonly callers: () => readonly string[]
  readonly gracePeriodMs: number
  readonly absolutePath: (path: string) => string
  /** Names a new directory, and does not create it. */
  readonly reserveTemporaryDirectory: () => { readonly path: string; readonly remove: () => void }
  readonly runningBuild: () => string | undefined
  /** Rejects if a build or a deploy would erase the directory. */
  readonly checkPlace: (directory: string, backupTarget: string | undefined, allowEphemeral: boolean) => Promise<void>
  readonly placeOf: (directory: string) => Promise<Place>
  /** Undefined where a directory has only one process. */
  readonly openSharedDirectory: ((directory: string, place: Place) => Promise<SharedDirectory>) | undefined
  readonly handleStopSignals:
    | ((stop: (signal: StopSignal) => Promise<void>, gracePeriodMs: number) => () => void)
    | undefined
  /** Keeps a stream's uncaught `stopping` from ending the process, until the result is called. */
  readonly ignoreEndsOfStreams: (() => () => void) | undefined
  /** Binds a function to the caller's asynchronous context. */
  readonly bind: <F>(body: F) => F
  readonly callContext: CallContext
}
