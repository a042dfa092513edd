/**
 * Runs an embedded server in the application's thread or a worker thread, behind one interface.
 *
 * Guarantees: (1) a failing server emits `failed` and closes without exiting the process, and `stop` still resolves;
 * (2) in a worker thread it keeps sending heartbeats while the application blocks its event loop.
 */
import { failure, FAILURES, InvariantViolation, SkeinError } from '../../platform/base/index.ts'
import type { Failure, FailureCode, Result } from '../../platform/base/index.ts'
import type { Client, WaitOptions } from '../../client/index.ts'
import { startServer } from '../index.ts'
import type { RunningServer, ServerEvent, ServerOptions, ServerStatus } from '../../cluster/member/index.ts'
import {
  loadTracing,
  openNodeWorld,
  readPageFiles,
  startThread,
  type ThreadHandlers,
} from '../../platform/world/node/index.ts'

/** The options of `Skein.start` for a member of a cluster. */
export type StartOptions = Omit<ServerOptions, 'listeners'> & {
  /**
   * True runs the server in a worker thread, so that a blocked event loop cannot delay heartbeats and cause elections.
   * False runs it in this thread, which saves a few megabytes. Default: a worker thread, unless Skein was bundled and
   * the worker's file is missing.
   *
   * Only a server in this thread adds spans to the application's traces, since workers cannot reach its tracer
   * provider.
   */
  readonly thread?: boolean
}

/**
 * Options for a single-node cluster. Defaults: name S1, address 127.0.0.1:7701. The cluster key, which servers need to
 * join later, is stored in the file `cluster-key` in the data directory.
 */
export type SingleServerOptions = Pick<StartOptions, 'dataDirectory'> & Partial<Omit<StartOptions, 'cluster' | 'join'>>

/** A server that runs inside this process. */
export interface EmbeddedServer extends ServerHandle {
  /**
   * A client for the cluster that prefers this server and fails over to the other configured ones. It connects on first
   * use, and `stop` closes it.
   */
  readonly client: Client
  /**
   * Resolves once a quorum is up and this server knows its leader. Until then, calls can fail at once with `no-leader`.
   * Rejects with `timed-out`, `cancelled`, or `stopping` if the server stops first.
   *
   * ```ts
   * const server = await Skein.start({ name: 'S1', dataDirectory: 'data' })
   * await server.ready({ timeoutMs: 60_000 })
   * ```
   */
  ready(options?: WaitOptions): Promise<void>
}

/** A running embedded server, without the `client` of `EmbeddedServer`. */
export interface ServerHandle {
  /** The address at which clients and members connect: `HOST:PORT`. */
  readonly address: string
  /** The server's status, up to 100 ms old if it runs in a worker thread. After it stops, the last known status. */
  status(): ServerStatus
  /** Transfers leadership, flushes to disk and stops. Resolves at once if the server has already failed. */
  stop(): Promise<void>
  /** The same as `stop`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** Messages from the worker thread. Errors are plain data, because structured cloning loses their class. */
export type FromThread =
  | { readonly type: 'started'; readonly address: string; readonly status: ServerStatus }
  | { readonly type: 'refused'; readonly error: Failure }
  | { readonly type: 'status'; readonly status: ServerStatus }
  | { readonly type: 'event'; readonly event: Exclude<ServerEvent, { readonly type: 'failed' }> }
  | { readonly type: 'failed'; readonly invariant: string; readonly message: string }
  | { readonly type: 'stopped' }

export type ToThread = { readonly type: 'stop' }

type OnEvent = (event: ServerEvent) => void

/** Error hints that name options of `Skein.start`. The default hints for these error codes name command-line flags. */
const LIBRARY_HINTS: Partial<Readonly<Record<FailureCode, string>>> = {
  'address-in-use': 'Stop it, or choose another port in the option `listen`.',
  'insecure-address': 'Listen on loopback, give the option `tls`, or `insecure: true` if the network is trusted.',
  'data-in-use':
    'Stop that process, or choose another `dataDirectory`. Processes that share data start one server, and use `Skein.connect`.',
  'data-mismatch': 'Give the `dataDirectory` of this server.',
  'wrong-cluster': 'Check the addresses in the option `join`.',
}

function startError(error: Failure): SkeinError {
  const libraryHint = error.hint === FAILURES[error.code].hint ? LIBRARY_HINTS[error.code] : undefined
  return new SkeinError(libraryHint === undefined ? error : { ...error, hint: libraryHint })
}

/** Starts a server in this thread. Rejects with `SkeinError`. */
export function startInProcess(options: ServerOptions, onEvent: OnEvent): Promise<ServerHandle> {
  return new Promise((resolve, reject) => {
    const stopped = createLatch()
    const world = openNodeWorld({
      tracing: loadTracing(),
      onFail: (violation) => {
        stopped.open()
        onEvent({ type: 'failed', violation })
        reject(new SkeinError(failure('internal', violation.message), { cause: violation }))
      },
    })
    const started = (result: Result<RunningServer>): void => {
      if (!result.ok) {
        world.stop()
        return reject(startError(result.error))
      }
      const running = result.value
      resolve(
        createHandle(running.address, running.status, () => {
          running.stop(() => {
            world.stop()
            stopped.open()
          })
          return stopped.opened
        }),
      )
    }
    // In a CommonJS bundle `import.meta.url` is undefined, so the console's static files cannot be located.
    startServer(world, options, onEvent, started, readPageFiles(import.meta.url))
  })
}

/** Starts a server in a worker thread, or calls `otherwise` if the worker's code cannot be loaded. */
export function startInThread(
  options: ServerOptions,
  onEvent: OnEvent,
  fallback: (why: string) => Promise<ServerHandle> = rejectWithoutThread,
): Promise<ServerHandle> {
  // In a CommonJS bundle `import.meta.url` is undefined, so the worker's file cannot be located.
  const moduleUrl = import.meta.url as string | undefined
  if (moduleUrl === undefined) return fallback('the file of the worker thread cannot be located in a CommonJS bundle')
  return new Promise((resolve, reject) => {
    const stopped = createLatch()
    let lastStatus: ServerStatus | undefined
    let isExitExpected = false
    const fail = (violation: InvariantViolation): void => {
      if (isExitExpected) return
      isExitExpected = true
      onEvent({ type: 'failed', violation })
      reject(new SkeinError(failure('internal', violation.message), { cause: violation }))
    }
    const handlers: ThreadHandlers = {
      onMessage(data) {
        const message = data as FromThread
        switch (message.type) {
          case 'started':
            lastStatus = message.status
            resolve(
              createHandle(
                message.address,
                () => lastStatus ?? message.status,
                () => {
                  if (!isExitExpected) thread.send({ type: 'stop' } satisfies ToThread)
                  return stopped.opened
                },
              ),
            )
            return
          case 'refused':
            isExitExpected = true
            reject(startError(message.error))
            void thread.end()
            return
          case 'status':
            lastStatus = message.status
            return
          case 'event':
            return onEvent(message.event)
          case 'failed':
            fail(new InvariantViolation(message.invariant, message.message))
            void thread.end()
            return
          case 'stopped':
            isExitExpected = true
            void thread.end()
            return
          default:
            message satisfies never
        }
      },
      onEnd(why, hasStarted) {
        if (!hasStarted) return resolve(fallback(why.message))
        fail(new InvariantViolation('thread-runs', why.message))
        stopped.open()
      },
    }
    const thread = startThread(new URL('./server-thread.js', moduleUrl), options, handlers, { usesAddon: true })
  })
}

/**
 * Rejects the start instead of falling back to the main thread: an application that asked for a worker thread may block
 * its event loop, which would silently delay heartbeats.
 */
function rejectWithoutThread(why: string): Promise<never> {
  const message = `cannot start the server in a worker thread: ${why}`
  const hint = 'If `skein` was bundled, leave it out of the bundle (`external`), or give the option `thread: false`.'
  return Promise.reject(new SkeinError({ ...failure('invalid-request', message), hint }))
}

function createHandle(address: string, status: () => ServerStatus, stop: () => Promise<void>): ServerHandle {
  return { address, status, stop, [Symbol.asyncDispose]: stop }
}

/** A promise that can be resolved from outside. Only the first `open` counts. */
function createLatch(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { opened, open: () => open() }
}
