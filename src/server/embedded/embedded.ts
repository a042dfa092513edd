/**
 * Runs an embedded server in the application's thread or a worker thread, behind one interface.
 *
 * Guarantees: (1) a failing server emits `failed` and closes without exiting the process, and `stop` still resolves;
 * (2) in a worker thread it keeps sending heartbeats while the application blocks its event loop.
 */
import { err, failure, InvariantViolation, SkeinError } from '../../platform/base/index.ts'
import type { Failure, Result } from '../../platform/base/index.ts'
import { startServer } from '../index.ts'
import type { DependentSpace, ServerCondition } from '../../cluster/member/index.ts'
import type { RunningServer, ServerEvent, ServerOptions, ServerStatus } from '../../cluster/member/index.ts'
import {
  loadTracing,
  openNodeWorld,
  readPageFiles,
  sandboxWorld,
  startThread,
  type ThreadHandlers,
} from '../../platform/world/node/index.ts'
import { withLibraryHint } from './hints.ts'
import type { ServerHandle } from './types.ts'

/** A started server, in whichever thread. */
export type Hosted = Pick<ServerHandle, 'address' | 'status'> & {
  /** Undefined once the server is stopping, or has failed. */
  condition(): Promise<ServerCondition | undefined>
  /** Resolves with the spaces that have lost their quorum by it. */
  stop(): Promise<readonly DependentSpace[]>
}

/** Messages from the worker thread. Errors are plain data, because structured cloning loses their class. */
export type FromThread =
  | { readonly type: 'started'; readonly address: string; readonly status: ServerStatus }
  | { readonly type: 'refused'; readonly error: Failure }
  | { readonly type: 'status'; readonly status: ServerStatus }
  | { readonly type: 'event'; readonly event: Exclude<ServerEvent, { readonly type: 'failed' }> }
  | { readonly type: 'failed'; readonly invariant: string; readonly message: string }
  | { readonly type: 'condition'; readonly condition: ServerCondition | undefined }
  | { readonly type: 'stopped'; readonly lost: readonly DependentSpace[] }

export type ToThread = { readonly type: 'stop' | 'condition' }

type Lost = readonly DependentSpace[]
export type OnEvent = (event: ServerEvent) => void

const startError = (error: Failure): SkeinError => new SkeinError(withLibraryHint(error))

const CANCELLED = failure('cancelled', 'the server was stopped while it started')

/** Starts a server in this thread. Rejects with `SkeinError`. `signal` ends a start, which may wait for a quorum to join. */
export function startInProcess(options: ServerOptions, onEvent: OnEvent, signal?: AbortSignal): Promise<Hosted> {
  return new Promise((resolve, reject) => {
    const stopped = createLatch()
    let hasFailed = false
    const onFail = (violation: InvariantViolation): void => {
      hasFailed = true
      stopped.open([])
      onEvent({ type: 'failed', violation })
      reject(new SkeinError(failure('internal', violation.message), { cause: violation }))
    }
    const sandboxed = sandboxWorld()
    const world = sandboxed ?? openNodeWorld({ tracing: loadTracing(), onFail })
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
        status: running.status,
        condition: () => Promise.resolve(hasFailed ? undefined : running.condition()),
        stop() {
          running.stop(onStopped, (spaces) => void (lost = spaces))
          return stopped.opened
        },
      })
    }
    // In a CommonJS bundle `import.meta.url` is undefined, so the console's static files cannot be located.
    startServer(world, options, onEvent, started, sandboxed ? undefined : readPageFiles(import.meta.url))
  })
}

/** Starts a server in a worker thread, or calls `otherwise` if the worker's code cannot be loaded. */
export function startInThread(
  options: ServerOptions,
  onEvent: OnEvent,
  fallback: (why: string) => Promise<Hosted> = rejectWithoutThread,
  signal?: AbortSignal,
): Promise<Hosted> {
  // In a CommonJS bundle `import.meta.url` is undefined, so the worker's file cannot be located.
  const moduleUrl = import.meta.url as string | undefined
  if (moduleUrl === undefined) return fallback('the file of the worker thread cannot be located in a CommonJS bundle')
  return new Promise((resolve, reject) => {
    const stopped = createLatch()
    let lastStatus: ServerStatus | undefined
    let isExitExpected = false
    let lost: Lost = []
    /** The callers that wait for the server's condition. The thread answers in order. */
    const asking: ((condition: ServerCondition | undefined) => void)[] = []
    const fail = (violation: InvariantViolation): void => {
      if (isExitExpected) return
      isExitExpected = true
      onEvent({ type: 'failed', violation })
      reject(new SkeinError(failure('internal', violation.message), { cause: violation }))
    }
    const cancel = (): void => {
      isExitExpected = true
      void thread.end().then(() => reject(startError(CANCELLED)))
    }
    signal?.addEventListener('abort', cancel)
    const handlers: ThreadHandlers = {
      onMessage(data) {
        const message = data as FromThread
        switch (message.type) {
          case 'started':
            signal?.removeEventListener('abort', cancel)
            lastStatus = message.status
            return resolve({
              address: message.address,
              status: () => lastStatus ?? message.status,
              condition() {
                if (isExitExpected) return Promise.resolve(undefined)
                thread.send({ type: 'condition' } satisfies ToThread)
                return new Promise((answer) => void asking.push(answer))
              },
              stop() {
                if (!isExitExpected) thread.send({ type: 'stop' } satisfies ToThread)
                return stopped.opened
              },
            })
          case 'condition':
            lastStatus = message.condition?.status ?? lastStatus
            return asking.shift()?.(message.condition)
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
            lost = message.lost
            isExitExpected = true
            void thread.end()
            return
          default:
            message satisfies never
        }
      },
      onEnd(why, hasStarted) {
        if (!hasStarted && !isExitExpected) return resolve(fallback(why.message))
        fail(new InvariantViolation('thread-runs', why.message))
        for (const answer of asking.splice(0)) answer(undefined)
        stopped.open(lost)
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

/** A promise that can be resolved from outside. Only the first `open` counts. */
function createLatch(): { readonly opened: Promise<Lost>; readonly open: (lost: Lost) => void } {
  let open = (_lost: Lost): void => {}
  const opened = new Promise<Lost>((resolve) => {
    open = resolve
  })
  return { opened, open: (lost) => open(lost) }
}
