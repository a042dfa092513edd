/**
 * Stops what the earlier evaluations of a module have left running.
 *
 * In development, a new evaluation retires the previous one with everything that it started. In production the code
 * cannot have changed: another bundle has its own copy of the module, and may not import the workers. There a worker
 * stops only for a successor.
 */
import type { Runtime } from '../runtime.ts'
import { listOf } from '../waiting.ts'

export type EvaluationHost = {
  readonly isProduction: boolean
  /** Whether the running code was called by the module that called `Skein.open`. False if that is unknown. */
  readonly isInStartModule: () => boolean
  /** An evaluation retires only its predecessor from the same file. */
  readonly file?: string | undefined
}

/** Something that runs until it is stopped. */
export type Activity = {
  /** Equal to that of its successor, such as `the worker of mails`. */
  readonly name: string
  /** Running jobs may finish. Idempotent. */
  readonly stop: () => void
  /** Resolves once its jobs have finished, or were requeued after `withinMs`. */
  readonly drain?: (withinMs: number) => Promise<void>
  /** It neither replaces a namesake nor is replaced by one. */
  readonly isIndependent?: boolean
}

export type Evaluation = {
  /** Aborted when it is retired, or the server stops. */
  readonly signal: AbortSignal
  /** Aborted when it is retired, and by `endStreams`. */
  readonly retired: AbortSignal
  /** Like `retired`, but also aborted by a handover. After `resume` it returns a new signal. */
  readonly interrupted: () => AbortSignal
  /** Stops the activity's predecessors. Call the result once it has ended. */
  readonly add: (activity: Activity) => () => void
  /** Stops only this evaluation's activities. */
  readonly stopActivities: () => void
  /** Ends it as a shutdown does, and leaves the others running. Resolves like `Activity.drain`. */
  readonly drain: (withinMs: number) => Promise<void>
  /** Aborts `signal`. */
  readonly end: () => void
  /** Closes a watch when the evaluation is retired. Call the result once it has ended. */
  readonly addStream: (close: () => void) => () => void
}

type Running = Activity & { readonly evaluation: number; readonly tick: object; isStopped: boolean }

/** The reason of `Evaluation.retired` after `endStreams`. */
export const SHUTDOWN = 'shutdown'

const SUCCESSOR_WAIT_MS = 5_000
/** A request that arrived just before a shutdown may open its stream afterwards, and gets the first value. */
const LATE_STREAM_MS = 250

export class Activities {
  readonly #runtime: Runtime
  readonly #running = new Set<Running>()
  /** The controllers of the signals that are not aborted yet. */
  readonly #live = new Set<AbortController>()
  /** The names of the activities that a reload has stopped, until they get a successor. */
  readonly #unreplaced = new Set<string>()
  readonly #streams = new Set<{ readonly evaluation: number; readonly close: () => void }>()
  /** The controllers of `Evaluation.retired`. */
  readonly #unretired = new Set<AbortController>()
  readonly #retireByFile = new Map<string | undefined, () => void>()
  #evaluations = 0
  #isShuttingDown = false
  #handover = new AbortController()
  #tick: object | undefined
  #cancelWarning: (() => void) | undefined

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  begin(host: EvaluationHost): Evaluation {
    if (!host.isProduction) this.#retireByFile.get(host.file)?.()
    const evaluation = ++this.#evaluations
    const [ended, retired] = [new AbortController(), new AbortController()]
    const running = (): Running[] => [...this.#running].filter((one) => one.evaluation === evaluation && !one.isStopped)
    const stopActivities = (): void => running().forEach((one) => this.#stop(one))
    const retire = (reason?: typeof SHUTDOWN): void => {
      this.#unretired.delete(retired)
      retired.abort(reason)
      for (const stream of this.#streams) if (stream.evaluation === evaluation) stream.close()
      stopActivities()
    }
    const end = (): void => {
      this.#live.delete(ended)
      ended.abort()
    }
    let interrupted: { readonly by: AbortController; readonly signal: AbortSignal } | undefined
    this.#live.add(ended)
    this.#unretired.add(retired)
    if (this.#isShuttingDown) retired.abort(SHUTDOWN)
    this.#retireByFile.set(host.file, () => {
      for (const { name } of running()) this.#unreplaced.add(name)
      retire()
      end()
      this.#cancelWarning?.()
      this.#warnUnlessReplaced()
    })
    return {
      signal: ended.signal,
      retired: retired.signal,
      interrupted: () => {
        const by = this.#handover
        if (interrupted?.by !== by) interrupted = { by, signal: AbortSignal.any([retired.signal, by.signal]) }
        return interrupted.signal
      },
      add: (activity) => {
        const added = { ...activity, evaluation, tick: this.#currentTick(), isStopped: false }
        this.#running.add(added)
        if (retired.signal.aborted) this.#stop(added)
        else this.#replace(added, host)
        return () => void this.#running.delete(added)
      },
      stopActivities,
      drain: async (withinMs) => {
        retire(SHUTDOWN)
        const own = [...this.#running].filter((one) => one.evaluation === evaluation)
        await Promise.all(own.map(async ({ drain }) => drain?.(withinMs)))
      },
      end,
      addStream: (close) => {
        const stream = { evaluation, close }
        this.#streams.add(stream)
        const isLate = this.#isShuttingDown || this.#handover.signal.aborted
        const timer = isLate ? this.#runtime.openWorld().clock.setTimer(LATE_STREAM_MS, close) : undefined
        return () => {
          timer?.cancel()
          this.#streams.delete(stream)
        }
      },
    }
  }

  stop(): void {
    this.#cancelWarning?.()
    for (const running of this.#running) this.#stop(running)
    for (const ended of this.#live) ended.abort()
    this.#live.clear()
  }

  /** The application's shutdown handler knows the workers of only one evaluation. */
  async drain(withinMs: number): Promise<void> {
    for (const running of this.#running) this.#stop(running)
    await Promise.all([...this.#running].map(async ({ drain }) => drain?.(withinMs)))
  }

  /** Closes all watches, cancels waits and resigns leaderships. After a handover, `resume` admits new ones. */
  endStreams(isHandover: boolean = false): void {
    if (isHandover) this.#handover.abort(SHUTDOWN)
    else {
      this.#isShuttingDown = true
      for (const retired of this.#unretired) retired.abort(SHUTDOWN)
      this.#unretired.clear()
    }
    for (const { close } of this.#streams) close()
  }

  resume(): void {
    if (this.#handover.signal.aborted) this.#handover = new AbortController()
  }

  #replace(added: Running, host: EvaluationHost): void {
    this.#unreplaced.delete(added.name)
    if (added.isIndependent === true) return
    const rivals = [...this.#running].filter((one) => one !== added && !one.isStopped && one.isIndependent !== true)
    const namesakes = rivals.filter(({ name }) => name === added.name)
    if (namesakes.length === 0) return
    if (namesakes.some(({ evaluation }) => evaluation > added.evaluation)) return this.#stop(added)
    // A module that only imports the server is evaluated again without a call of `Skein.open`.
    const mayBeReload = !host.isProduction && !host.isInStartModule()
    for (const other of namesakes)
      if (other.evaluation < added.evaluation || (mayBeReload && other.tick !== added.tick)) this.#stop(other)
  }

  /** The same object until the running code awaits something. */
  #currentTick(): object {
    if (this.#tick === undefined) void Promise.resolve().then(() => (this.#tick = undefined))
    return (this.#tick ??= {})
  }

  #warnUnlessReplaced(): void {
    if (this.#unreplaced.size === 0) return
    const world = this.#runtime.openWorld()
    const timer = world.clock.setTimer(SUCCESSOR_WAIT_MS, () => {
      const names = listOf([...this.#unreplaced])
      const message = `a hot reload has stopped ${names}, without a successor. Unless you removed that code, call it from the module that calls Skein.open`
      if (names !== '') this.#runtime.warn('not-reloaded', message)
      this.#unreplaced.clear()
      world.stop()
    })
    this.#cancelWarning = () => {
      timer.cancel()
      world.stop()
    }
  }

  #stop(running: Running): void {
    running.isStopped = true
    running.stop()
    if (running.drain === undefined) this.#running.delete(running)
  }
}
