/** Daily downtime across restarts, midnight, the 90-day wraparound and space deletion. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../../lab/index.ts'
import type { DaysOfSpace } from '../../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createDailyDowntime, type DailyDowntime } from './daily-downtime.ts'

const DAY_MS = 86_400_000
const MIDNIGHT_MS = 20_000 * DAY_MS

type Stage = { wallMs: number; open(): Promise<DailyDowntime>; close(days: DailyDowntime): Promise<void> }

function stage(name: string, act: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const { world } = simulation.process('S1')
    const stage: Stage = {
      wallMs: MIDNIGHT_MS,
      async open() {
        const days = createDailyDowntime({ world, directory: 'data', owner: 'a', wallMs: () => stage.wallMs })
        assert.equal(days.isReady(), false)
        await simulation.sleep(100)
        assert.equal(days.isReady(), true)
        return days
      },
      close: async (days) => new Promise((done) => days.close(done)),
    }
    await simulation.runAsync(async () => {
      await new Promise<void>((done) => world.disk.makeDirectory('data', () => done()))
      await act(stage)
    })
  })
}

const told = (days: DailyDowntime): Readonly<Record<string, DaysOfSpace>> =>
  (JSON.parse(`{${[...days.toJsonChunks()].join('')}}`) as { readonly days: Record<string, DaysOfSpace> }).days

stage('an outage over midnight counts on both days, and no outage counts twice', async ({ open, close }) => {
  const first = await open()
  first.begin(1, MIDNIGHT_MS - DAY_MS)
  first.begin(7, MIDNIGHT_MS)
  first.add(1, MIDNIGHT_MS - 3_000, MIDNIGHT_MS + 5_000)
  await close(first)
  const next = await open()
  // After a restart the same outages are added again.
  next.add(1, MIDNIGHT_MS - 3_000, MIDNIGHT_MS + 5_000)
  next.add(1, MIDNIGHT_MS + 4_000, MIDNIGHT_MS + 6_000)
  assert.deepEqual(told(next), {
    1: { since: 19_999, downMs: { 19999: 3_000, 20000: 6_000 } },
    7: { since: 20_000, downMs: {} },
  })
})

stage('a day is forgotten after 90 days, also if nothing has happened since', async (it) => {
  const days = await it.open()
  days.begin(1, MIDNIGHT_MS)
  days.add(1, MIDNIGHT_MS, MIDNIGHT_MS + 1_000)
  const countOf = (): number => Object.keys(told(days)[1]?.downMs ?? {}).length
  it.wallMs += 89 * DAY_MS
  assert.equal(countOf(), 1)
  it.wallMs += DAY_MS
  assert.equal(countOf(), 0)
  // The new day reuses the old day's ring buffer slot.
  days.add(1, it.wallMs, it.wallMs + 2_000)
  assert.deepEqual(told(days)[1]?.downMs, { 20090: 2_000 })
})

stage('deleted spaces make room, and those that this server does not know yet stay', async ({ open }) => {
  const days = await open()
  for (let space = 1; space <= 1_024; space++) days.begin(space, MIDNIGHT_MS)
  days.begin(2_000, MIDNIGHT_MS)
  assert.equal(days.has(2_000), false)
  days.keepOnly(new Set([1, 1_000]))
  assert.deepEqual([days.has(1), days.has(2), days.has(1_000), days.has(1_001)], [true, false, true, true])
  days.begin(2_000, MIDNIGHT_MS)
  assert.equal(days.has(2_000), true)
})
