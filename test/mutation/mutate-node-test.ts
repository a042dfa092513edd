/**
 * A replacement for `node:test` under `npm run mutate`. It only collects tests, so that a process can run any of them
 * repeatedly. It supports just the features that this project uses.
 */
import { mock } from 'node:test'

type Hook = () => unknown
type Context = {
  readonly name: string
  readonly mock: typeof mock
  readonly signal: AbortSignal
  after(hook: Hook): void
  diagnostic(): void
  skip(): void
  test: typeof test
}
type Body = (context: Context) => unknown
export type File = {
  readonly before: Hook[]
  readonly after: Hook[]
  readonly beforeEach: Hook[]
  readonly afterEach: Hook[]
}
export type Collected = { readonly name: string; readonly file: File; readonly run: () => Promise<void> }

const collected: Collected[] = []
let file: File = { before: [], after: [], beforeEach: [], afterEach: [] }
/** The subtests started by the running test. */
let steps: Promise<void>[] | undefined

/** Returns the tests of a module. */
export async function collect(url: string): Promise<readonly Collected[]> {
  file = { before: [], after: [], beforeEach: [], afterEach: [] }
  collected.length = 0
  await import(url)
  return [...collected]
}

export function test(name: string | Body, ...rest: readonly unknown[]): Promise<void> {
  const body = [name, ...rest].find((each) => typeof each === 'function') as Body | undefined
  const options = rest.find((each) => typeof each === 'object') as { readonly skip?: unknown } | undefined
  if (body === undefined || Boolean(options?.skip)) return Promise.resolve()
  const each: Collected = { name: String(name), file, run: () => run(String(name), body) }
  if (steps === undefined) collected.push(each)
  else steps.push(each.run())
  return steps?.at(-1) ?? Promise.resolve()
}

async function run(name: string, body: Body): Promise<void> {
  const hooks: Hook[] = []
  const outer = steps
  const own: Promise<void>[] = []
  steps = own
  const context: Context = {
    name,
    mock,
    signal: new AbortController().signal,
    after: (hook) => void hooks.push(hook),
    diagnostic: () => undefined,
    skip: () => undefined,
    test,
  }
  try {
    await body(context)
    await Promise.all(own)
  } finally {
    steps = outer
    for (const hook of hooks) await hook()
    mock.restoreAll()
  }
}

const byDefault: typeof test = async (name, ...rest) => test(name, ...rest)
export default byDefault
export const it: typeof test = async (name, ...rest) => test(name, ...rest)
export const describe = (_name: string, ...rest: readonly unknown[]): void =>
  (rest.find((each) => typeof each === 'function') as () => void)()
export const before = (hook: Hook): void => void file.before.push(hook)
export const after = (hook: Hook): void => void file.after.push(hook)
export const beforeEach = (hook: Hook): void => void file.beforeEach.push(hook)
export const afterEach = (hook: Hook): void => void file.afterEach.push(hook)
export { mock }
