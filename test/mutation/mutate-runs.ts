/**
 * Runs tests for `npm run mutate` in another process, which loads them once and then tries many changes. A process that
 * hangs or breaks off is ended with everything that it has started, and another one takes its place.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Answer, Limit, Measured, Question } from './mutate-worker.ts'

/** A change can make a program ask for memory without end. */
const MOST_MEMORY_MIB = 2_048
/** Without any change a test may take this long. */
const LONGEST: Limit = { busyMs: 2 * 60_000, ms: 10 * 60_000 }
/** A test that takes this much longer than without the change hangs, also if the machine is busy. */
const SLACK = { times: 5, busyMs: 2_000, ms: 20_000 } as const

export type Runs = {
  /** Runs each test once without any change. Those that fail then have a `trouble`. */
  measure(tell: (test: Measured) => void): Promise<void>
  /**
   * Returns the first test that fails with the change, or undefined. `isStatic` says that the change acts while modules
   * are loaded.
   */
  attempt(change: number, tests: readonly Measured[], isStatic: boolean): Promise<Measured | undefined>
  /** Returns the changes whose places are reached while the modules are loaded. */
  reachedByLoading(): readonly number[]
  end(): void
}

type Process = { readonly child: ChildProcess; readonly stop: () => void }

/** `worker` is the address of `mutate-worker.js`. The folder `scratch` gets all temporary files of the tests. */
export function openRuns(worker: URL, files: readonly string[], scratch: string): Runs {
  let running: Process | undefined
  let loaded: readonly number[] = []

  function end(): void {
    running?.stop()
    running = undefined
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
  }

  /** Hears the answers until one is the last. Returns undefined if the process has ended before. */
  function listen(child: ChildProcess, hear: (answer: Answer) => boolean): Promise<true | undefined> {
    return new Promise((resolve) => {
      const stop = (value: true | undefined): void => {
        child.off('message', onMessage).off('exit', onExit)
        resolve(value)
      }
      const onMessage = (answer: Answer): void => void (hear(answer) && stop(true))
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

  async function measure(tell: (test: Measured) => void): Promise<void> {
    let next = 0
    for (let isDone = false; !isDone;) {
      const process = await start()
      if (process === undefined) throw new Error('the tests cannot be loaded')
      process.child.send({ type: 'measure', from: next, limit: LONGEST } satisfies Question)
      const answered = await listen(process.child, (answer) => {
        if (answer.type === 'begins') next = answer.test + 1
        if (answer.type === 'measured') tell(answer.test)
        return answer.type === 'done'
      })
      isDone = answered === true
    }
  }

  async function attempt(change: number, tests: readonly Measured[], isStatic: boolean): Promise<Measured | undefined> {
    const isFresh = isStatic || running === undefined
    const process = isFresh ? await start(isStatic ? change : undefined) : running
    // Modules that cannot be loaded with the change fail in every test.
    if (process === undefined) return tests[0]
    const limits = tests.map(({ test, busyMs, tookMs }) => ({
      test,
      busyMs: busyMs * SLACK.times + SLACK.busyMs,
      ms: tookMs * SLACK.times + SLACK.ms,
    }))
    let last: number | undefined
    let isSure = true
    process.child.send({ type: 'try', change, tests: limits } satisfies Question)
    const answered = await listen(process.child, (answer) => {
      if (answer.type === 'begins') last = answer.test
      if (answer.type !== 'done') return false
      last = answer.noticed?.test
      isSure = answer.noticed?.isSure ?? true
      return true
    })
    if (answered === undefined || isStatic || !isSure) end()
    // An earlier change may have left something behind that fails now.
    if (!isSure && !isFresh) return attempt(change, tests, isStatic)
    return tests.find(({ test }) => test === last)
  }

  return { measure, attempt, reachedByLoading: () => loaded, end }
}

function startProcess(worker: URL, files: readonly string[], scratch: string, change: number | undefined): Process {
  const { NODE_TEST_CONTEXT: _, NODE_V8_COVERAGE: __, SKEIN_CHANGE: ___, ...env } = process.env
  const child = spawn(process.execPath, [`--max-old-space-size=${MOST_MEMORY_MIB}`, fileURLToPath(worker), ...files], {
    // A group of its own, because tests start servers and other programs.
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
      // The whole group has ended already.
    }
  }
  // Nobody else would end the group if this process ends first.
  process.once('exit', stop)
  return { child, stop }
}
