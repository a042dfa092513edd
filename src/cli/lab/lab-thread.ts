/** A worker thread that runs simulations one at a time, and can be terminated if one hangs. */
import { existsSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
import { type Started, starvedMs } from './cpu-starvation.ts'
import { THREAD_LIMITS, tuneForSimulations } from './v8-tuning.ts'
import type { SimulationJob, Outcome } from './lab-worker.ts'

/**
 * Wall-clock limit for one simulation, excluding time spent waiting for a CPU. It catches an infinite loop inside one
 * event, which the limits on simulated time and event count cannot.
 */
export const RUN_LIMIT_MS = 900_000

/** A simulation's result. If it hung or crashed, only `problems` is set. */
export type Result = Pick<Outcome, 'problems'> & Partial<Outcome>

export interface LabThread {
  /**
   * Runs one simulation. A timeout is reported in `problems` as `hangs`, and a crash of the worker as `thread`. The
   * next simulation then gets a new worker thread.
   */
  run(job: SimulationJob, limitMs: number): Promise<Result>
  /** Terminates the worker thread. A pending `run` resolves with an empty list of problems. */
  close(): void
}

/** A checkout runs the modules, whose stack traces name source files. The package has only the bundles. */
function ownWorker(): string {
  const module = new URL('./lab-worker.js', import.meta.url)
  return (existsSync(module) ? module : new URL('../../../lib/lab-worker.js', import.meta.url)).href
}

/** `build` is the URL of the worker's entry script. Mutation testing passes one from a mutated build. */
export function openLabThread(build: string = ownWorker()): LabThread {
  let worker: Worker | undefined
  let schedule: string | undefined
  let onResult: ((result: Result) => void) | undefined

  const finish = (result: Result): void => {
    const listener = onResult
    onResult = undefined
    listener?.(result)
  }
  const start = (): Worker => {
    tuneForSimulations()
    const started = new Worker(new URL(build), { resourceLimits: THREAD_LIMITS })
    let died = 'it exited unexpectedly'
    schedule = undefined
    started.on('message', (message: Outcome | Started) => {
      // Ignore a late message from a worker that has been terminated.
      if (worker !== started) return
      if ('schedule' in message) schedule = message.schedule
      else finish(message)
    })
    started.on('error', (error) => (died = error.stack ?? error.message))
    started.on('exit', () => {
      if (worker !== started) return
      worker = undefined
      finish({ problems: [`thread: it died: ${died}`] })
    })
    return started
  }
  const abort = (result: Result): void => {
    void worker?.terminate()
    worker = undefined
    finish(result)
  }
  return {
    run(job, limitMs) {
      worker ??= start()
      worker.postMessage(job, [])
      return new Promise((resolve) => {
        let timer: NodeJS.Timeout
        const watch = (leftMs: number, countedMs: number): void => {
          timer = setTimeout(() => {
            const nowMs = starvedMs(schedule)
            if (nowMs - countedMs >= 1) watch(nowMs - countedMs, nowMs)
            else abort({ problems: [`hangs: it runs for more than ${limitMs} ms`] })
          }, leftMs)
        }
        watch(limitMs, starvedMs(schedule))
        onResult = (result) => {
          clearTimeout(timer)
          resolve(result)
        }
      })
    },
    close: () => abort({ problems: [] }),
  }
}
