/**
 * The worker of `npm run mutate`: runs single tests with one mutation or none. It kills itself if a test takes too
 * long, because a mutation can cause an infinite loop.
 */
import { setImmediate as turn } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { type Collected, collect, type File } from './mutate-node-test.ts'
import { switchTo, takeReached } from './mutate-switch.ts'

/** A test's limits on CPU time and wall time. */
export type Limit = { readonly busyMs: number; readonly ms: number }
/** Tests are identified by their index in load order. */
export type WorkerRequest =
  | { readonly type: 'measure'; readonly from: number; readonly limit: Limit }
  | { readonly type: 'try'; readonly change: number; readonly tests: readonly (Limit & { readonly test: number })[] }
export type WorkerMessage =
  | { readonly type: 'loaded'; readonly reached: readonly number[] }
  | { readonly type: 'begins'; readonly test: number }
  | { readonly type: 'measured'; readonly test: Measured }
  /** `isSure` is false if the same test now also fails without the mutation. */
  | { readonly type: 'done'; readonly noticed?: { readonly test: number; readonly isSure: boolean } }
export type Measured = {
  readonly test: number
  readonly file: string
  readonly name: string
  readonly tookMs: number
  readonly busyMs: number
  readonly reached: readonly number[]
  /** The error message, if the test fails on unmutated code. */
  readonly trouble?: string
}

/** The watchdog thread sees the whole process's CPU time, even while a test is in a busy loop. */
const WATCHDOG = `const { workerData: limits } = require('node:worker_threads')
setInterval(() => {
  const { user, system } = process.cpuUsage()
  if ((user + system) / 1000 > limits[0] || Date.now() > limits[1]) process.kill(process.pid, 'SIGKILL')
}, 100)`
const limits = new Float64Array(new SharedArrayBuffer(16)).fill(Infinity)
const tests: (Collected & { readonly path: string })[] = []
/** Fails the running test. Uncaught errors are attributed to it. */
let fail: (why: unknown) => void = () => undefined

const say = (answer: WorkerMessage): void => void process.send?.(answer)
const busyMs = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Returns the test's error message, or undefined if it passed. */
async function run(test: number, begun: Set<File>, limit: Limit): Promise<string | undefined> {
  const each = tests[test]
  if (each === undefined) throw new Error(`there is no test ${test}`)
  const { file } = each
  say({ type: 'begins', test })
  limits.set([busyMs() + limit.busyMs, Date.now() + limit.ms])
  const act = async (): Promise<void> => {
    if (!begun.has(file)) for (const hook of file.before) await hook()
    begun.add(file)
    for (const hook of file.beforeEach) await hook()
    await each.run()
    for (const hook of file.afterEach) await hook()
    await turn()
  }
  const trouble = await new Promise<unknown>((resolve) => {
    fail = resolve
    act().then(() => resolve(undefined), resolve)
  })
  limits.fill(Infinity)
  return trouble === undefined ? undefined : trouble instanceof Error ? trouble.message : 'something else was thrown'
}

async function end(begun: Set<File>): Promise<void> {
  for (const { after } of begun) for (const hook of after) await Promise.resolve(hook()).catch(() => undefined)
}

async function measure(from: number, limit: Limit): Promise<void> {
  const begun = new Set<File>()
  for (let test = from; test < tests.length; test++) {
    const [began, busy] = [performance.now(), busyMs()]
    takeReached()
    const trouble = await run(test, begun, limit)
    const took = { tookMs: performance.now() - began, busyMs: busyMs() - busy }
    const { path: file = '', name = '' } = tests[test] ?? {}
    say({
      type: 'measured',
      test: { test, file, name, ...took, reached: takeReached(), ...(trouble !== undefined && { trouble }) },
    })
  }
  await end(begun)
  say({ type: 'done' })
}

async function attempt({ change, tests: list }: WorkerRequest & { readonly type: 'try' }): Promise<void> {
  const begun = new Set<File>()
  switchTo(change)
  for (const limit of list) {
    if ((await run(limit.test, begun, limit)) === undefined) continue
    switchTo()
    const isSure = (await run(limit.test, begun, limit)) === undefined
    await end(begun)
    return say({ type: 'done', noticed: { test: limit.test, isSure } })
  }
  switchTo()
  await end(begun)
  say({ type: 'done' })
}

process.on('message', (question: WorkerRequest) => {
  process.channel?.unref()
  const done = question.type === 'try' ? attempt(question) : measure(question.from, question.limit)
  void done.finally(() => process.channel?.ref())
})
new Worker(WATCHDOG, { eval: true, workerData: limits }).unref()
for (const path of process.argv.slice(2)) for (const each of await collect(path)) tests.push({ ...each, path })
// Installed after loading, so that an error during loading exits the process.
for (const event of ['uncaughtException', 'unhandledRejection'] as const)
  process.on(event, (error: unknown) => fail(error ?? new Error('a promise was rejected')))
// The event loop is empty, so the running test can never complete.
process.on('beforeExit', () => fail(new Error('it waits for nothing')))
say({ type: 'loaded', reached: takeReached() })
