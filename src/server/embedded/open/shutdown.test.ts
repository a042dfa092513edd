/** A stop whose steps take random times, or hang: their order, and each one's share of the grace period. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../../lab/index.ts'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import type { Runtime } from '../runtime.ts'
import { CallsInFlight, shutDown, type ShutdownSteps } from './shutdown.ts'

/** Timers of the simulator may be this late in all. */
const SLACK_MS = 30
const HUNG_MS = 100_000

async function inSimulation(
  body: (runtime: Runtime, nowMs: () => number, sleep: (ms: number) => Promise<void>) => Promise<void>,
) {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { clock } = simulation.process('application').world
  const runtime = { openWorld: () => ({ clock, stop() {} }) } as unknown as Runtime
  await simulation.runAsync(async () =>
    body(
      runtime,
      () => clock.monotonicMs(),
      async (ms) => simulation.sleep(ms),
    ),
  )
}

const checkStop = async (dice: Dice, reach: Reach): Promise<void> =>
  inSimulation(async (runtime, nowMs, sleep) => {
    const [gracePeriodMs, hasBackup, hasSignal] = [dice.pick(2_000, 25_000), dice.chance(0.5), dice.chance(0.7)]
    const startMs = nowMs()
    const began = new Map<string, number>()
    const ended = new Map<string, number>()
    const running = new Map<string, Promise<void>>()
    const run = async (step: string): Promise<void> => {
      if (!began.has(step)) {
        began.set(step, nowMs() - startMs)
        const durationMs = dice.chance(0.2) ? HUNG_MS : dice.between(0, 100)
        running.set(
          step,
          sleep(durationMs).then(() => void ended.set(step, nowMs() - startMs)),
        )
      }
      return running.get(step)
    }
    const warnings: string[] = []
    let keepQuorumMs = 0
    await shutDown({
      runtime,
      gracePeriodMs,
      hasBackup,
      activities: {
        drain: async (ms: number) => run(ms === 0 ? 'requeue' : 'running jobs'),
        endStreams: () => void run('streams'),
      },
      calls: { quiet: async () => run('calls') },
      signal: hasSignal
        ? { drained: async () => run('HTTP requests'), hurry: new AbortController().signal }
        : undefined,
      drain: () => new Map([[{ label: 'a hook' }, run('a hook')]]),
      awaitHandler: async () => {},
      cleanUp: async () => run('clean-up'),
      unfinishedCleanUps: () => (ended.has('clean-up') ? [] : ['clean-up']),
      close: async (limits: { readonly keepQuorumMs: number }) => (({ keepQuorumMs } = limits), run('close')),
      warn: (message: string) => warnings.push(message),
    } as unknown as ShutdownSteps)

    const beganMs = (step: string): number => began.get(step) ?? assert.fail(`${step} was left out`)
    const endedMs = (step: string): number => ended.get(step) ?? Infinity
    const serverShares = hasBackup ? 3 : 1
    const shareMs = Math.min(750, gracePeriodMs / 2 / (3 + serverShares))
    const serverFromMs = gracePeriodMs - serverShares * shareMs
    const assertBegins = (step: string, expectedMs: number): void =>
      assert.ok(
        Math.abs(beganMs(step) - expectedMs) <= SLACK_MS,
        `${step} began at ${beganMs(step)}, not ${expectedMs}`,
      )
    const users = ['running jobs', 'a hook', ...(hasSignal ? ['HTTP requests'] : [])]
    for (const step of ['running jobs', 'streams', 'a hook']) assertBegins(step, 0)
    assertBegins('requeue', Math.min(Math.max(...users.map(endedMs)), serverFromMs - 3 * shareMs))
    assertBegins('clean-up', Math.min(endedMs('requeue'), serverFromMs - shareMs))
    assertBegins(
      'calls',
      Math.min(endedMs('clean-up'), Math.max(beganMs('clean-up') + shareMs, serverFromMs - shareMs)),
    )
    assertBegins('close', Math.min(endedMs('calls'), beganMs('calls') + shareMs, serverFromMs))
    assert.ok(Math.abs(beganMs('close') + keepQuorumMs - serverFromMs) <= SLACK_MS)
    const closedMs = endedMs('close')
    assert.ok(
      hasSignal ? Math.abs(nowMs() - startMs - Math.min(closedMs, gracePeriodMs)) <= SLACK_MS : closedMs < Infinity,
    )

    for (const step of ['running jobs', 'a hook', 'clean-up']) {
      const isAbandoned = endedMs(step) > beganMs('calls')
      if (isAbandoned) reach(step)
      assert.equal(warnings.join().includes(step), isAbandoned, step)
    }
    if ([...users, 'clean-up', 'close'].every((step) => endedMs(step) < HUNG_MS)) assert.deepEqual(warnings, [])
    assert.equal(warnings.join().includes('last upload'), hasBackup && closedMs === Infinity)
  })

test('each step of a stop waits for the one before, but leaves the later ones their shares', async () => {
  await checkCases({ word: 'open/shutdown', count: 120, reaches: ['running jobs', 'a hook', 'clean-up'] }, checkStop)
})

test('calls are quiet only after the last of a chain', async () => {
  await checkCases({ word: 'open/shutdown', count: 20 }, async (dice) =>
    inSimulation(async (runtime, _nowMs, sleep) => {
      const calls = new CallsInFlight()
      let unfinished = 0
      const chain = async (): Promise<void> => {
        unfinished++
        for (let left = dice.between(1, 5); left > 0; left--) {
          calls.onCallBegin()
          await sleep(dice.between(20, 50))
          calls.onCallEnd()
          if (left > 1) await sleep(1)
        }
        unfinished--
      }
      void chain()
      await calls.quiet(runtime)
      assert.equal(unfinished, 0)
    }),
  )
})
