/**
 * A process that has loaded test files and runs single tests of them, with one change or without any. It ends by itself
 * if a test takes too long, because a change can make a loop endless.
 */
import { setImmediate as turn } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { type Collected, collect, type File } from './mutate-node-test.ts'
import { switchTo, takeReached } from './mutate-switch.ts'

/** Processor time and time that may pass until a test has ended. */
export type Limit = { readonly busyMs: number; readonly ms: number }
/** Tests are named by their place in the order of loading. */
export type Question =
  | { readonly type: 'measure'; readonly from: number; readonly limit: Limit }
  | { readonly type: 'try'; readonly change: number; readonly tests: readonly (Limit & { readonly test: number })[] }
export type Answer =
  | { readonly type: 'loaded'; readonly reached: readonly number[] }
  | { readonly type: 'begins'; readonly test: number }
  | { readonly type: 'measured'; readonly test: Measured }
  /** `isSure` is false if the same test now fails without the change as well. */
  | { readonly type: 'done'; readonly noticed?: { readonly test: number; readonly isSure: boolean } }
export type Measured = {
  readonly test: number
  readonly file: string
  readonly name: string
  readonly tookMs: number
  readonly busyMs: number
  readonly reached: readonly number[]
  /** Why it fails without any change. */
  readonly trouble?: string
}

/** The thread sees the processor time of the whole process, also while a test is in a loop. */
const WATCHDOG = `const { workerData: limits } = require('node:worker_threads')
setInterval(() => {
  const { user, system } = process.cpuUsage()
  if ((user + system) / 1000 > limits[0] || Date.now() > limits[1]) process.kill(process.pid, 'SIGKILL')
}, 100)`
const limits = new Float64Array(new SharedArrayBuffer(16)).fill(Infinity)
const tests: (Collected & { readonly path: string })[] = []
/** Ends the test that runs. What fails outside of it belongs to it as well. */
let fail: (why: unknown) => void = () => undefined

const say = (answer: Answer): void => void process.send?.(answer)
const busyMs = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Returns why the test failed, or undefined. */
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

async function attempt({ change, tests: list }: Question & { readonly type: 'try' }): Promise<void> {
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

process.on('message', (question: Question) => {
  process.channel?.unref()
  const done = question.type === 'try' ? attempt(question) : measure(question.from, question.limit)
  void done.finally(() => process.channel?.ref())
})
new Worker(WATCHDOG, { eval: true, workerData: limits }).unref()
for (const path of process.argv.slice(2)) for (const each of await collect(path)) tests.push({ ...each, path })
// Whatever fails before this ends the process.
for (const event of ['uncaughtException', 'unhandledRejection'] as const)
  process.on(event, (error: unknown) => fail(error ?? new Error('a promise was rejected')))
// A test that waits for nothing never ends.
process.on('beforeExit', () => fail(new Error('it waits for nothing')))
say({ type: 'loaded', reached: takeReached() })
