/** A thread that runs one case after another. A run that hangs can be ended with it. */
import { Worker } from 'node:worker_threads'
import { type Started, starvedMs } from './lab-starving.ts'
import { THREAD_LIMITS, tuneForSimulations } from './lab-tuning.ts'
import type { AskedRun, Outcome } from './lab-worker.ts'

/**
 * The real time that one run may take, without the time in which other programs had all processors. The limits on
 * simulated time and on events do not end a run that computes for ever between two events.
 */
export const RUN_LIMIT_MS = 900_000

/** If the run did not finish, the result has only problems. */
export type Result = Pick<Outcome, 'problems'> & Partial<Outcome>

export interface LabThread {
  /**
   * Runs one job at a time. If the run takes longer than `limitMs`, or ends its thread, that is its problem: `hangs` or
   * `thread`. The next run begins in a new thread then.
   */
  run(job: AskedRun, limitMs: number): Promise<Result>
  /** Gives up the run that is under way, which then ends without a problem. */
  close(): void
}

/** `build` is the URL of the worker's file, which may belong to another build. */
export function openLabThread(build: string = new URL('./lab-worker.js', import.meta.url).href): LabThread {
  let worker: Worker | undefined
  let schedule: string | undefined
  let onResult: ((result: Result) => void) | undefined

  const end = (result: Result): void => {
    const hear = onResult
    onResult = undefined
    hear?.(result)
  }
  const start = (): Worker => {
    tuneForSimulations()
    const started = new Worker(new URL(build), { resourceLimits: THREAD_LIMITS })
    let died = 'it ended by itself'
    schedule = undefined
    started.on('message', (told: Outcome | Started) => {
      // A run that was given up may still send its result.
      if (worker !== started) return
      if ('schedule' in told) schedule = told.schedule
      else end(told)
    })
    started.on('error', (error) => (died = error.stack ?? error.message))
    started.on('exit', () => {
      if (worker !== started) return
      worker = undefined
      end({ problems: [`thread: it died: ${died}`] })
    })
    return started
  }
  const giveUp = (result: Result): void => {
    void worker?.terminate()
    worker = undefined
    end(result)
  }
  return {
    run(job, limitMs) {
      worker ??= start()
      worker.postMessage(job, [])
      return new Promise((resolve) => {
        let timer: NodeJS.Timeout
        const watch = (leftMs: number, knownMs: number): void => {
          timer = setTimeout(() => {
            const nowMs = starvedMs(schedule)
            if (nowMs - knownMs >= 1) watch(nowMs - knownMs, nowMs)
            else giveUp({ problems: [`hangs: it runs for more than ${limitMs} ms`] })
          }, leftMs)
        }
        watch(limitMs, starvedMs(schedule))
        onResult = (result) => {
          clearTimeout(timer)
          resolve(result)
        }
      })
    },
    close: () => giveUp({ problems: [] }),
  }
}
