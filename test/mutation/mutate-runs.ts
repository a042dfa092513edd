/**
 * Runs tests for `npm run mutate` in a worker process that loads them once and tries many mutations. A worker that
 * hangs or crashes is killed with its process group and replaced.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { WorkerMessage, Limit, Measured, WorkerRequest } from './mutate-worker.ts'

/** A mutation can cause unbounded allocation. */
const MAX_MEMORY_MIB = 2_048
/** The time limit for a test on unmutated code. */
const BASELINE_LIMIT: Limit = { busyMs: 2 * 60_000, ms: 10 * 60_000 }
/** A test that exceeds its baseline by this much counts as hung, even on a busy machine. */
const SLACK = { times: 5, busyMs: 2_000, ms: 20_000 } as const

export type Runs = {
  /** Runs each test once on unmutated code. Failing tests get a `trouble`. */
  measure(onMeasured: (test: Measured) => void): Promise<void>
  /** Returns the first test that kills the mutation, if any. `isStatic` means that it acts at module load. */
  attempt(change: number, tests: readonly Measured[], isStatic: boolean): Promise<Measured | undefined>
  /** The mutations whose sites run at module load. */
  reachedByLoading(): readonly number[]
  end(): void
}

type Process = { readonly child: ChildProcess; readonly stop: () => void }

/** `worker` is the URL of `mutate-worker.js`. The tests' temporary files go to `scratch`. */
export function openRuns(worker: URL, files: readonly string[], scratch: string): Runs {
  let running: Process | undefined
  let loaded: readonly number[] = []

  function end(): void {
    running?.stop()
    running = undefined
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
  }

  /** Passes worker messages to `hear` until it returns true. Resolves to undefined if the worker exits first. */
  function listen(child: ChildProcess, hear: (answer: WorkerMessage) => boolean): Promise<true | undefined> {
    return new Promise((resolve) => {
      const stop = (value: true | undefined): void => {
        child.off('message', onMessage).off('exit', onExit)
        resolve(value)
      }
      const onMessage = (answer: WorkerMessage): void => void (hear(answer) && stop(true))
      const onExit = (): void => stop(undefined)
      child.on('message', onMessage).on('exit', onExit)
    })
  }

  async function start(change?: number): Promise<Process | undefined> {
    end()
    mkdirSync(scratch, { recursive: true })
    running = startProcess(worker, files, scratch, change)
    const isLoaded = await listen(running.child, (answer) => {
      if (answer.type !== 'loaded') return false
      if (change === undefined) loaded = answer.reached
      return true
    })
    if (!isLoaded) end()
    return running
  }

  async function measure(onMeasured: (test: Measured) => void): Promise<void> {
    let next = 0
    for (let isDone = false; !isDone;) {
      const process = await start()
      if (process === undefined) throw new Error('the tests cannot be loaded')
      process.child.send({ type: 'measure', from: next, limit: BASELINE_LIMIT } satisfies WorkerRequest)
      const answered = await listen(process.child, (answer) => {
        if (answer.type === 'begins') next = answer.test + 1
        if (answer.type === 'measured') onMeasured(answer.test)
        return answer.type === 'done'
      })
      isDone = answered === true
    }
  }

  async function attempt(change: number, tests: readonly Measured[], isStatic: boolean): Promise<Measured | undefined> {
    const isFresh = isStatic || running === undefined
    const process = isFresh ? await start(isStatic ? change : undefined) : running
    // A mutation that breaks module loading fails every test.
    if (process === undefined) return tests[0]
    const limits = tests.map(({ test, busyMs, tookMs }) => ({
      test,
      busyMs: busyMs * SLACK.times + SLACK.busyMs,
      ms: tookMs * SLACK.times + SLACK.ms,
    }))
    let last: number | undefined
    let isSure = true
    process.child.send({ type: 'try', change, tests: limits } satisfies WorkerRequest)
    const answered = await listen(process.child, (answer) => {
      if (answer.type === 'begins') last = answer.test
      if (answer.type !== 'done') return false
      last = answer.noticed?.test
      isSure = answer.noticed?.isSure ?? true
      return true
    })
    if (answered === undefined || isStatic || !isSure) end()
    // State left by an earlier mutation may have caused the failure, so retry in a fresh worker.
    if (!isSure && !isFresh) return attempt(change, tests, isStatic)
    return tests.find(({ test }) => test === last)
  }

  return { measure, attempt, reachedByLoading: () => loaded, end }
}

function startProcess(worker: URL, files: readonly string[], scratch: string, change: number | undefined): Process {
  const { NODE_TEST_CONTEXT: _, NODE_V8_COVERAGE: __, SKEIN_CHANGE: ___, ...env } = process.env
  const child = spawn(process.execPath, [`--max-old-space-size=${MAX_MEMORY_MIB}`, fileURLToPath(worker), ...files], {
    // A separate process group, because tests spawn servers and other programs.
    detached: true,
    stdio: ['ignore', 'ignore', change === undefined ? 'inherit' : 'ignore', 'ipc'],
    env: {
      ...env,
      SKEIN_COMMAND: 'skein',
      TMPDIR: scratch,
      ...(change !== undefined && { SKEIN_CHANGE: String(change) }),
    },
  })
  const stop = (): void => {
    process.off('exit', stop)
    try {
      process.kill(-(child.pid ?? Number.NaN), 'SIGKILL')
    } catch {
      // The process group has already exited.
    }
  }
  // A detached process group would otherwise outlive this process.
  process.once('exit', stop)
  return { child, stop }
}
