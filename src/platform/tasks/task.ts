/**
 * A recurring background task, run one step at a time for the life of the server.
 *
 *     const task = tasks.begin({ name: 'free-parts', everyMs: 60_000, step: (ended) => freeSome(ended) })
 */
import { jitteredBackoffMs, ok, type AnyFailure, type BackoffLimits, type Result } from '../base/index.ts'
import type { Timer, World } from '../world/index.ts'

/** A task interval that means: run only when `wake` is called. */
export const UNTIL_WOKEN: number = Number.POSITIVE_INFINITY

/** The first delay of a task that polls timers. It is short, because the process may not run for long. */
export const FIRST_POLL_MS: number = 10_000

/**
 * Default backoff of a failing task. A shorter task interval lowers the minimum, and a longer one raises the maximum.
 */
const DEFAULT_BACKOFF: BackoffLimits = { firstMs: 1_000, longestMs: 30_000 }

/**
 * Completes one run of a task. An error causes backoff; otherwise the next run is after `delayMs` (default: `everyMs`).
 */
export type StepDone = (result?: Result<unknown, AnyFailure>, delayMs?: number) => void

export type TaskSpec = {
  /** The task's name in the server's status and in metric labels, so keep it stable. Tasks of one kind share a name. */
  readonly name: string
  /** Delay between runs. With `UNTIL_WOKEN`, the task runs only on `wake`. */
  readonly everyMs: number
  /** Delay before the first run. Default: `everyMs`, which a server that restarts more often never reaches. */
  readonly firstDelayMs?: number
  /** Backoff after errors. Default: 1 s to 30 s. */
  readonly backoff?: BackoffLimits
  /** Runs the task once and calls `ended` exactly once, synchronously or later. */
  readonly step: (ended: StepDone) => void
}

export interface Task {
  /** Runs the task now. If it is already running, it runs again afterwards, unless the current run fails. */
  readonly wake: () => void
  /** Stops the task. The result of a run in progress is ignored. */
  readonly end: () => void
}

/** Statistics shared by all tasks of one name. */
export type TaskCounts = {
  readonly open: Set<Task>
  /** For each running task, the monotonic time at which its current run began. */
  readonly running: Map<Task, number>
  /** For each currently failing task, the time of its first failure. */
  readonly failing: Map<unknown, number>
  steps: number
  failures: number
  /** Total duration of the tasks' completed runs. */
  busyMs: number
  lastFailure: (AnyFailure & { readonly atMs: number }) | undefined
}

/** Counts a completed run. `instance` tells apart the tasks of one name. */
export function countStep(
  counts: TaskCounts,
  instance: unknown,
  result: Result<unknown, AnyFailure>,
  nowMs: number,
): void {
  counts.steps++
  if (result.ok) return void counts.failing.delete(instance)
  const { code, message } = result.error
  counts.failures++
  counts.lastFailure = { code, message, atMs: nowMs }
  if (!counts.failing.has(instance)) counts.failing.set(instance, nowMs)
}

export function beginTask(
  { clock, random }: Pick<World, 'clock' | 'random'>,
  counts: TaskCounts,
  { everyMs, firstDelayMs = everyMs, backoff = backoffFor(everyMs), step }: TaskSpec,
): Task {
  const { open, running, failing } = counts
  let timer: Timer | undefined
  let failures = 0
  let isWakePending = false

  const scheduleNext = (delayMs: number): void => {
    timer = delayMs === UNTIL_WOKEN ? undefined : clock.setTimer(delayMs, run)
  }
  const run = (): void => {
    timer?.cancel()
    isWakePending = false
    const startedMs = clock.monotonicMs()
    running.set(task, startedMs)
    let hasEnded = false
    step((result = ok(), delayMs = everyMs) => {
      if (hasEnded || !open.has(task)) return
      hasEnded = true
      const nowMs = clock.monotonicMs()
      running.delete(task)
      countStep(counts, task, result, nowMs)
      counts.busyMs += nowMs - startedMs
      if (result.ok) {
        failures = 0
        return scheduleNext(isWakePending ? 0 : delayMs)
      }
      return scheduleNext(jitteredBackoffMs(backoff, failures++, random.fraction()))
    })
  }
  const task: Task = {
    wake() {
      if (!open.has(task)) return
      if (running.has(task)) isWakePending = true
      else run()
    },
    end() {
      timer?.cancel()
      for (const all of [open, running, failing]) all.delete(task)
    },
  }
  open.add(task)
  scheduleNext(firstDelayMs)
  return task
}

const backoffFor = (everyMs: number): BackoffLimits => ({
  firstMs: Math.min(everyMs, DEFAULT_BACKOFF.firstMs),
  longestMs: everyMs === UNTIL_WOKEN ? DEFAULT_BACKOFF.longestMs : Math.max(everyMs, DEFAULT_BACKOFF.longestMs),
})
