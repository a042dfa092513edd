/** A sleep through replays that pass other times, on a worker whose clock is not the cluster's. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isMistake } from '../../../platform/base/index.ts'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import type { Execution } from './execution.ts'
import type { StepRecord } from './format.ts'
import { planSleep, planSleepUntil } from './waits.ts'

test('a sleep keeps its first deadline, in cluster time, and ends exactly then', async () => {
  await checkCases({ word: 'steps/waits', count: 200 }, async (dice) => {
    const [startedMs, skewMs] = [1_800_000_000_000, dice.pick(0, -5_000, 5_000)]
    const drawSleep = () => {
      const [ms, date] = [dice.between(-2, 9) * 1_000, new Date(startedMs + dice.between(-2, 9) * 1_000)]
      const untilDate = dice.pick(
        planSleep(date),
        ...[date, date.getTime(), date.toISOString()].map((time) => planSleepUntil(time)),
      )
      return dice.pick(
        { plan: planSleep(ms + 0.25), dueMs: startedMs + ms + 1 },
        { plan: planSleep(`${Math.abs(ms) / 1_000}s`), dueMs: startedMs + Math.abs(ms) },
        { plan: untilDate, dueMs: date.getTime() + skewMs },
      )
    }
    let record: StepRecord = { kind: 'sleep', state: 'running', startedMs, failedAttempts: 2 }
    const first = drawSleep()
    const { dueMs } = first
    const times = dueMs > startedMs ? [startedMs, dueMs - 1, dueMs + dice.pick(0, 700)] : [startedMs]
    for (const [replays, nowMs] of times.entries()) {
      const world = { clock: { wallMs: () => nowMs } }
      const session = { world, time: { clusterMs: (ms: number) => ms + skewMs }, warnSparingly: assert.fail }
      const written: unknown[] = []
      const journal = { write: async (_name: string, stored: StepRecord) => written.push((record = stored)) }
      const commit: Execution['commit'] = async ({ state, endedMs }, _effects, occurrence) => {
        assert.deepEqual([state, endedMs, occurrence?.eventMs], ['completed', nowMs, dueMs])
        return { order: 0 } as never
      }
      const execution = { name: 'nap', record, attempt: { session, claim: {} }, journal, commit }
      const progress = await (replays === 0 ? first : drawSleep()).plan.execute(execution as never)
      if (nowMs >= dueMs) assert.equal(progress.type, 'finished')
      else {
        assert.deepEqual(progress, { type: 'blocked', wait: { name: 'nap', untilMs: dueMs } })
        assert.deepEqual(
          written,
          replays === 0 ? [{ kind: 'sleep', state: 'waiting', startedMs, deadlineMs: dueMs }] : [],
        )
      }
    }
  })
})

test('a time that is none, or beyond the year 9999, is refused', () => {
  const dates = [new Date(Number.NaN), new Date('+010000-01-02')]
  for (const time of [...dates, Number.NaN, Infinity, 'soon', undefined])
    for (const plan of [planSleep, planSleepUntil])
      assert.throws(() => plan(time as never), { code: 'invalid-request' })
})

test('a timestamp for a duration is refused, as is a duration for a timestamp', async () => {
  const refused: string[] = []
  const plans = {
    timestamp: planSleep(1e12),
    long: planSleep(1e12 - 1),
    seconds: planSleepUntil(1.8e9),
    zero: planSleepUntil(0),
  }
  for (const [name, plan] of Object.entries(plans)) {
    const clocks = { world: { clock: { wallMs: () => -1 } }, time: { clusterMs: Number } }
    const session = { ...clocks, records: { name: 'q' } }
    const execute = async () =>
      plan.execute({ record: { state: 'waiting', startedMs: 0 }, attempt: { session, claim: {} } } as never)
    await execute().catch((error: unknown) => isMistake(error) && refused.push(name))
  }
  assert.deepEqual(refused, ['timestamp', 'seconds'])
})
