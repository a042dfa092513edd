/** What an embedded server needs from its process. `node/` provides it for `Skein.start`, and the lab for a simulated one. */
import type { Client, ClientOptions, LocalServer } from '../../client/index.ts'
import type {
  DependentSpace,
  RunningServer,
  ServerCondition,
  ServerEvent,
  ServerOptions,
} from '../../cluster/member/index.ts'
import { err, failure, SkeinError } from '../../platform/base/index.ts'
import type { Failure, InvariantViolation, Result, Warn } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type * as Server from '../index.ts'
import { withLibraryHint } from './hints.ts'
import { withLogWarnings } from './log-warnings.ts'
import type { ServerHandle } from './types.ts'

export type Runtime = {
  /** Opens a World whose timers and connections end with `stop`. Only that of a server can fail. */
  openWorld(onFail?: (violation: InvariantViolation) => void): World & { stop(): void }
  /** Starts a server in a worker thread, or calls `fallback` if its code cannot be loaded. Absent without threads. */
  readonly startInThread?: (
    options: ServerOptions,
    onEvent: OnEvent,
    fallback?: (why: string) => Promise<Hosted>,
    signal?: AbortSignal,
  ) => Promise<Hosted>
  /** Undefined loads the server's code on demand. A simulation provides it, because an import takes real time. */
  readonly startServer: typeof Server.startServer | undefined
  /** Without it, the option `backup` is refused. */
  readonly openArchiveTarget?: Server.OpenArchiveTarget
  /** Lets the application read a server in its own thread as it would one in a worker. For simulations. */
  readonly localStoresOf?: (server: RunningServer) => LocalServer['open']
  /** The console's static files. */
  readonly pageFiles?: () => ReadonlyMap<string, Uint8Array> | undefined
  readonly connect: (options: ClientOptions) => Client
  readonly warn: Warn
  /** Wraps the handler of a final event, so that its exception is left uncaught. */
  readonly guardExitHandler: (handler: OnEvent) => OnEvent
}

/** A started server, in whichever thread. */
export type Hosted = Pick<ServerHandle, 'address' | 'status'> &
  Pick<RunningServer, 'onStarted' | 'clientKey'> & {
    readonly clusterId: bigint
    readonly openLocalStore?: LocalServer['open'] | undefined
    /** Undefined once the server is stopping, or has failed. */
    condition(): Promise<ServerCondition | undefined>
    /** Resolves with the spaces that have lost their quorum by it. */
    stop(): Promise<readonly DependentSpace[]>
  }

export type Lost = readonly DependentSpace[]
export type OnEvent = (event: ServerEvent) => void

export const startError = (error: Failure): SkeinError => new SkeinError(withLibraryHint(error))

export const CANCELLED: Failure = failure('cancelled', 'the server was stopped while it started')

/** Starts a server in this thread. Rejects with `SkeinError`. `signal` ends a start, which may wait for a quorum to join. */
export function startInProcess(
  runtime: Runtime,
  options: ServerOptions,
  onEvent: OnEvent,
  signal?: AbortSignal,
): Promise<Hosted> {
  const { startServer } = runtime
  if (startServer === undefined)
    return import('../index.ts').then((loaded) => {
      if (signal?.aborted === true) throw startError(CANCELLED)
      return startInProcess({ ...runtime, startServer: loaded.startServer }, options, onEvent, signal)
    })
  return new Promise((resolve, reject) => {
    const stopped = createLatch()
    let hasFailed = false
    const onFail = (violation: InvariantViolation): void => {
      hasFailed = true
      stopped.open([])
      onEvent({ type: 'failed', violation })
      reject(new SkeinError(failure('internal', violation.message), { cause: violation }))
    }
    const world = runtime.openWorld(onFail)
    const cancel = (): void => started(err(CANCELLED))
    signal?.addEventListener('abort', cancel)
    const started = (result: Result<RunningServer>): void => {
      signal?.removeEventListener('abort', cancel)
      if (!result.ok) {
        world.stop()
        return reject(startError(result.error))
      }
      const running = result.value
      let lost: Lost = []
      const onStopped = (): void => {
        world.stop()
        stopped.open(lost)
      }
      resolve({
        address: running.address,
        clusterId: running.clusterId,
        clientKey: running.clientKey,
        openLocalStore: runtime.localStoresOf?.(running),
        status: running.status,
        onStarted: running.onStarted,
        condition: () => Promise.resolve(hasFailed ? undefined : running.condition()),
        stop() {
          running.stop(onStopped, (spaces) => void (lost = spaces))
          return stopped.opened
        },
      })
    }
    const withTarget = { ...options, openArchiveTarget: runtime.openArchiveTarget }
    startServer(withLogWarnings(world, onEvent), withTarget, onEvent, started, runtime.pageFiles?.())
  })
}

/** A promise that can be resolved from outside. Only the first `open` counts. */
export function createLatch(): { readonly opened: Promise<Lost>; readonly open: (lost: Lost) => void } {
  let open = (_lost: Lost): void => {}
  const opened = new Promise<Lost>((resolve) => {
    open = resolve
  })
  return { opened, open: (lost) => open(lost) }
}
