/** The process lifecycle of one server under `skein up`. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { ServerState } from '../../health/index.ts'
import { startChild, type Child, type ChildExit } from './child.ts'

const START_MS = 60_000

export type Supervised = {
  readonly name: string
  readonly address: string
  /** The arguments of the `skein` command that starts the server. */
  readonly args: readonly string[]
  state: ServerState
  child: Child | undefined
  /** True if the server's process was asked to stop, so that its exit is not reported as a crash. */
  ordered: boolean
  /** Callbacks for when the server's process is ready for clients, or has exited before that. */
  serving: ((error: SkeinError | undefined) => void)[]
  /** Callbacks for when the server's process exits. */
  exitListeners: (() => void)[]
  /** A promise chain that runs this server's kill, pause, resume and restart commands one at a time. */
  queue: Promise<unknown>
}

export type SupervisedEvents = {
  /** The server wrote a human-readable line to stderr. */
  onLine(line: string): void
  /** The server received a stop signal that the supervisor did not send. */
  onStopRequested(reason: unknown): void
  /** The server exited unexpectedly after it was ready. */
  onDown(reason: string, exit: ChildExit): void
}

export function supervised(
  { name, address }: { readonly name: string; readonly address: string },
  args: readonly string[],
): Supervised {
  return {
    name,
    address,
    args,
    state: 'down',
    child: undefined,
    ordered: false,
    serving: [],
    exitListeners: [],
    queue: Promise.resolve(),
  }
}

/** Spawns a server's process, and resolves when it is ready for clients. */
export async function startServer(slot: Supervised, script: string, events: SupervisedEvents): Promise<void> {
  slot.state = 'starting'
  slot.ordered = false
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      settle(new SkeinError(failure('timed-out', `${slot.name} did not come up within ${START_MS / 1000} s`)))
    }, START_MS)
    const settle = (error: SkeinError | undefined): void => {
      clearTimeout(timer)
      if (error === undefined) resolve()
      else reject(error)
    }
    slot.serving.push(settle)
    slot.child = startChild(script, slot.args, {
      onServing() {
        if (slot.state === 'starting') slot.state = 'up'
        for (const notify of slot.serving.splice(0)) notify(undefined)
      },
      onStopping(reason) {
        if (slot.ordered) return
        slot.ordered = true
        slot.state = 'stopping'
        events.onStopRequested(reason)
      },
      onLine: (line) => events.onLine(line),
      onExit: (exit) => onExited(slot, exit, events),
    })
  })
}

function onExited(slot: Supervised, exit: ChildExit, events: SupervisedEvents): void {
  const isExpected = slot.ordered || slot.serving.length > 0
  slot.state = 'down'
  slot.child = undefined
  const { error, signal, code } = exit
  const reason = error?.message ?? (signal === null ? `it exited with code ${code}` : `it was terminated by ${signal}`)
  for (const notify of slot.serving.splice(0))
    notify(error ?? new SkeinError(failure('internal', `${slot.name} did not come up: ${reason}`)))
  for (const notify of slot.exitListeners.splice(0)) notify()
  if (!isExpected) events.onDown(reason, exit)
}

/** Signals the process and waits for it to exit. Sends SIGKILL after `limitMs`. */
export async function stopServer(slot: Supervised, signal: NodeJS.Signals, limitMs: number): Promise<void> {
  const { child } = slot
  if (child === undefined) return
  const exited = new Promise<void>((resolve) => void slot.exitListeners.push(resolve))
  const isPaused = slot.state === 'paused'
  slot.ordered = true
  slot.state = 'stopping'
  child.signal(signal)
  // A process paused by SIGSTOP handles SIGTERM only after SIGCONT.
  if (isPaused) child.resume()
  const timer = setTimeout(() => child.signal('SIGKILL'), limitMs)
  await exited
  clearTimeout(timer)
}
