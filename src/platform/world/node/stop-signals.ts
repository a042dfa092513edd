/**
 * Handles SIGTERM and SIGINT for `skein.start()`. The process's other listeners run at once, so that a framework drains
 * its requests meanwhile. Only the end of the process is deferred until the stores have stopped: the signal's default
 * action, or a call of `process.exit`, which Next.js and Nitro make when their last request has finished.
 */
import { constants } from 'node:os'
import process from 'node:process'
import tty from 'node:tty'
import { VERSION } from '../../base/index.ts'
import type { StopSignal } from '../index.ts'
import { callContext } from './call-context.ts'
import { deferExit, intercept, type ExitCode } from './deferred-exit.ts'
import type { Variables } from './environment.ts'
import { HttpRequests } from './http-requests.ts'
import { time } from './time.ts'

const SIGNALS = ['SIGTERM', 'SIGINT'] as const
/** npm and development servers forward a Ctrl-C that the terminal has already sent to the whole process group. */
const DUPLICATE_SECONDS = 1
const MIN_EXIT_MS = 500

type Signal = (typeof SIGNALS)[number]
type StopStore = (signal: StopSignal) => Promise<void>
/** What would have ended the process by now. */
type Ending = { readonly type: 'exit'; readonly code: ExitCode } | { readonly type: 'signal'; readonly signal: Signal }

/** From the first signal until the stores have stopped. */
class Shutdown {
  readonly sinceSeconds = process.uptime()
  readonly hurry = new AbortController()
  #onEnding = (): void => {}
  readonly exiting = new Promise<void>((resolve) => (this.#onEnding = resolve))
  ending: Ending | undefined
  /** The signals that the process has sent to itself, and has yet to receive. NestJS ends its shutdown with one. */
  ownSignals = 0

  /** An exit outweighs a signal, and the first failure any later exit. */
  endWith(ending: Ending): void {
    const hasFailed = this.ending?.type === 'exit' && Boolean(this.ending.code)
    if (this.ending === undefined || (ending.type === 'exit' && !hasFailed)) this.ending = ending
    this.#onEnding()
  }

  /** Only a person hurries. A platform that repeats its signal still grants the grace period. */
  onLaterSignal(signal: Signal): void {
    if (this.ownSignals > 0) return void this.ownSignals--
    const hasTerminal = [0, 1, 2].some((descriptor) => tty.isatty(descriptor))
    const isRepeated = signal === 'SIGINT' && process.uptime() - this.sinceSeconds > DUPLICATE_SECONDS
    if (!hasTerminal || !isRepeated) return undefined
    this.hurry.abort()
    return this.#onEnding()
  }
}

/** Global, because each of an application's bundles may have a copy of this file. */
const HANDLER: unique symbol = Symbol.for(`skein.stopSignals@${VERSION}`)
const globals = globalThis as { [HANDLER]?: SignalHandler | undefined }

/** Calls `stop` at a signal, until the result is called. */
export function handleStopSignals(stop: StopStore, gracePeriodMs: number): () => void {
  return (globals[HANDLER] ??= new SignalHandler()).add(stop, gracePeriodMs)
}

/** The time from the stop signal to SIGKILL, by the platform's default. That of Docker is the fallback. */
export function platformGracePeriodMs(variables: Variables = process.env): number {
  if (variables['pm_id'] !== undefined) return Number(variables['kill_timeout']) || 1_600
  if (variables['FLY_MACHINE_ID'] !== undefined) return 5_000
  return variables['KUBERNETES_SERVICE_HOST'] === undefined ? 10_000 : 30_000
}

class SignalHandler {
  /** With their grace periods. */
  readonly #stores = new Map<StopStore, number>()
  readonly #requests = new HttpRequests()
  readonly #listeners = SIGNALS.map((signal) => ({ signal, listener: () => this.#onSignal(signal) }))
  #shutdown: Shutdown | undefined

  constructor() {
    // First, because another listener may exit at once.
    for (const { signal, listener } of this.#listeners) process.prependListener(signal, listener)
  }

  add(stop: StopStore, gracePeriodMs: number): () => void {
    this.#stores.set(stop, gracePeriodMs)
    return () => {
      if (this.#stores.delete(stop) && this.#stores.size === 0 && this.#shutdown === undefined) this.#uninstall()
    }
  }

  #uninstall(): void {
    for (const { signal, listener } of this.#listeners) process.off(signal, listener)
    this.#requests.close()
    globals[HANDLER] = undefined
  }

  #onSignal(signal: Signal): void {
    const isFirst = this.#shutdown === undefined
    const shutdown = (this.#shutdown ??= new Shutdown())
    // A `once` handler is gone when a platform repeats its signal, but may still be running.
    if (!hasOtherHandler(signal) && (isFirst || shutdown.ownSignals > 0)) shutdown.endWith({ type: 'signal', signal })
    if (isFirst) void this.#stopStores(signal, shutdown)
    else shutdown.onLaterSignal(signal)
    // For the application's handlers, which run next.
    callContext().enterWith({ type: 'shutdown' })
  }

  async #stopStores(signal: Signal, shutdown: Shutdown): Promise<void> {
    const gracePeriodMs = Math.max(...this.#stores.values())
    const restoreExit = deferExit((code) => shutdown.endWith({ type: 'exit', code }))
    const restoreKill = intercept(process, 'kill', (proceed, [processId, sent = 'SIGTERM']) => {
      if (processId === process.pid && SIGNALS.some((one) => one === sent)) shutdown.ownSignals++
      return proceed()
    })
    this.#requests.drain()
    let hasFailed = false
    const stopSignal: StopSignal = {
      fail: () => void (hasFailed = true),
      hasOtherHandler: shutdown.ending === undefined,
      exiting: shutdown.exiting,
      drained: async () => this.#requests.finished(),
      hurry: shutdown.hurry.signal,
    }
    await Promise.allSettled([...this.#stores.keys()].map(async (stop) => stop(stopSignal)))
    restoreKill()
    restoreExit()
    this.#uninstall()
    if (hasFailed) process.exitCode = 1
    if (shutdown.ending !== undefined) return end(hasFailed ? { type: 'exit', code: 1 } : shutdown.ending)
    // The other handler may have left the exit to this one. The process must not live on without its store.
    const leftMs = gracePeriodMs - (process.uptime() - shutdown.sinceSeconds) * 1_000
    const waitMs = shutdown.hurry.signal.aborted ? 0 : leftMs
    return void time()
      .setTimeout(() => end({ type: 'signal', signal }), Math.max(waitMs, MIN_EXIT_MS))
      .unref()
  }
}

/** The listeners of the package `signal-exit` do not count: they act only if they are the last. */
function hasOtherHandler(signal: Signal): boolean {
  const emitters = [
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
    Reflect.get(process, '__signal_exit_emitter__'),
  ] as readonly ({ readonly count?: number } | undefined)[]
  const passive = emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0)
  return process.listenerCount(signal) > 1 + passive
}

function end(ending: Ending): void {
  if (ending.type === 'exit') process.exit(ending.code ?? process.exitCode)
  // For passive listeners, which a real signal would not reach before the exit.
  process.emit(ending.signal, ending.signal)
  process.kill(process.pid, ending.signal)
  // The kernel takes no default action for the first process of a container.
  process.exit(128 + constants.signals[ending.signal])
}
