/** Which hooks are in force as modules are evaluated again, and the life cycle of what each has started. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { deferredQueue, type Deferred } from './deferred-queue.ts'
import { Hooks, type Opening } from './hooks.ts'
import type { OpenHost } from './host.ts'
import { StartHooks } from './start-hooks.ts'

const WORD = 'open/start-hooks'
const HOST = {
  mode: 'development',
  hasFramework: true,
  mayBeReload: true,
  bind: (body: unknown) => body,
  callContext: { run: (_callee: unknown, body: () => unknown) => body() },
} as unknown as OpenHost

const openingOf = (host: Partial<OpenHost> = {}, more: Partial<Opening> = {}): Opening =>
  ({ host: { ...HOST, ...host }, isInOwnModule: () => true, ...more }) as Opening

async function checkLifeCycle(dice: Dice, reach: Reach): Promise<void> {
  const started = new StartHooks(async (steps) => steps(), assert.fail)
  const waiting: (() => void)[] = []
  const later = async (): Promise<void> => new Promise((resolve) => void waiting.push(resolve))
  /** What the hooks have started, oldest first. */
  const open = new Map<string, { readonly version: number; readonly signal: AbortSignal }>()
  const [newest, closing, problems] = [new Map<string, number>(), [] as string[], [] as string[]]
  let runningCount = 0
  const register = (name: string, version: number): void => {
    let failures = Number(dice.chance(0.2))
    const run = async (signal: AbortSignal) => {
      if (runningCount++ > 0 || open.has(name) || newest.get(name) !== version)
        problems.push(`${name} runs out of turn`)
      await later()
      runningCount--
      if (failures-- > 0) throw new Error('the port is in use')
      if (signal.aborted) reach('replaced while running')
      open.set(name, { version, signal })
      const close = async (): Promise<void> => {
        closing.push(name)
        await later()
        if (!signal.aborted || !open.delete(name)) problems.push(`${name} is closed out of turn`)
      }
      return dice.pick(close, { close })
    }
    newest.set(name, version)
    started.hooks.add(openingOf(), [name, run])
  }
  const finish = async (work: Promise<unknown>): Promise<void> => {
    const settled = Promise.allSettled([work]).then(() => true)
    while (!(await Promise.race([settled, setImmediate(false)]))) (waiting.shift() ?? assert.fail('it hangs'))()
  }

  for (let version = 0; version < 10; version++) {
    register(dice.pick('mail', 'http', 'cron'), version)
    started.run([...started.hooks.all]).catch(() => reach('failed'))
    do await setImmediate()
    while (dice.chance(0.6) && (waiting.splice(dice.between(0, waiting.length - 1), 1)[0]?.(), true))
  }
  // Each hook fails at most once.
  for (let attempt = 0; attempt <= newest.size; attempt++) await finish(started.run([...started.hooks.all]))
  assert.deepEqual(new Map(Array.from(open, ([name, { version }]) => [name, version])), newest)
  assert.ok([...open.values()].every(({ signal }) => !signal.aborted))

  const lastFirst = [...open.keys()].toReversed()
  closing.length = 0
  register('too late', 0)
  void started.run([...started.hooks.all])
  started.abort()
  await finish(started.cleanUp())
  assert.deepEqual([closing, open.size, started.unfinished, problems], [lastFirst, 0, [], []])
}

test('hooks run one at a time, each after the clean-up of its predecessor, and are closed in reverse', async () => {
  await checkCases({ word: WORD, count: 60, reaches: ['replaced while running', 'failed'] }, checkLifeCycle)
})

test('a hook replaces that of its name, and needs one under a framework', async () => {
  const reaches = ['added', 'replaced', 'ignored', 'refused']
  await checkCases({ word: WORD, count: 100, reaches }, async (dice, reach) => {
    const host = { mode: dice.pick('development', 'production'), hasFramework: dice.chance(0.5) }
    const isNamed = dice.chance(0.5)
    const hooks = new Hooks('onStart')
    const add = () => hooks.add(openingOf(host), isNamed ? ['mail', () => {}] : [() => {}])
    if (!isNamed && host.hasFramework) {
      reach('refused')
      return assert.throws(add, { code: 'invalid-request', hint: /onStart\('mail worker', hook\)/ })
    }
    const [first, second] = [add(), add()]
    const outcome = !isNamed ? 'added' : host.mode === 'production' ? 'ignored' : 'replaced'
    reach(outcome)
    assert.deepEqual([...hooks.all], { added: [first, second], replaced: [second], ignored: [first] }[outcome])
    return assert.equal(second === undefined, outcome === 'ignored')
  })
})

test('a reload retires only the hooks of the module that has opened the store', () => {
  let isInOwnModule = true
  const [hooks, opening] = [new Hooks('onStart'), openingOf({}, { isInOwnModule: () => isInOwnModule })]
  const unrelated = hooks.add(openingOf(), ['unrelated', () => {}])
  hooks.add(opening, ['own', () => {}])
  isInOwnModule = false
  const imported = hooks.add(opening, ['imported', () => {}])
  assert.throws(() => hooks.add(opening, ['own', () => {}]), /registered twice/)
  hooks.retire(opening)
  assert.deepEqual([...hooks.all], [unrelated, imported])
  assert.deepEqual([hooks.release(opening), [...hooks.all]], [[imported], [unrelated]])
})

test('a deferred worker runs from the start of the store until it is stopped, in any order', async () => {
  await checkCases({ word: WORD, count: 60 }, async (dice) => {
    let runningCount = 0
    const begin = () => (runningCount++, { stopped: Promise.resolve(), stop: async () => void (runningCount = 0) })
    const deferred: Deferred[] = []
    const queue = deferredQueue({ work: begin } as never, HOST, (one) => void deferred.push(one))
    const activity = queue.work(async () => {})
    const steps = [
      () => deferred[0]?.begin(),
      dice.pick(
        () => deferred[0]?.cancel(),
        () => void activity.stop(),
      ),
    ]
    const isStoppedFirst = dice.chance(0.5)
    const counts = (isStoppedFirst ? steps.toReversed() : steps).map((step) => (step(), runningCount))
    assert.deepEqual(counts, [Number(!isStoppedFirst), 0])
    await activity.stopped
  })
})
