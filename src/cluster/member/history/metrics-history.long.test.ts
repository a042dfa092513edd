/** The metrics history matches a simple model under process, disk and clock faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { createSimulation, type SimProcess } from '../../../lab/index.ts'
import type { EventHistoryResponse, HistoryMetric, ScalarMetric } from '../../../protocol/wire/index.ts'
import {
  aggregateMetric,
  HISTORY_METRIC_NAMES,
  HISTORY_METRICS,
  HISTORY_STEPS,
  LATENCY_BUCKETS,
} from '../../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createMetricsHistory, type MetricsHistory } from './metrics-history.ts'

const FILE = 'data/past.figures'
const FILE_BYTES = 673_920
const BEGIN_MS = Date.UTC(2026, 0, 1)
const HOUR_MS = 3_600_000
const numRuns = Number(process.env['SKEIN_SEEDS'] ?? 30)

type Stage = {
  readonly machine: SimProcess
  /** The cluster's median wall time. */
  wallMs: number
  open(run: number, owner?: string): Promise<MetricsHistory>
  close(figures: MetricsHistory): Promise<void>
  sleep(ms: number): Promise<void>
}

async function onStage(act: (stage: Stage) => Promise<void>): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const machine = simulation.process('S1')
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  const stage: Stage = {
    machine,
    wallMs: BEGIN_MS,
    sleep,
    async open(run, owner = 'a') {
      const { world } = machine
      const figures = createMetricsHistory({ world, directory: 'data', owner, run, wallMs: () => stage.wallMs })
      await sleep(100)
      return figures
    },
    close: async (figures) => new Promise((done) => figures.close(done)),
  }
  await simulation.runAsync(async () => {
    await new Promise<void>((done) => machine.world.disk.makeDirectory('data', () => done()))
    await act(stage)
  })
}

/** Returns a sample with a distinct value for each metric. */
const valuesOf = (ranMs: number, seed: number): number[] =>
  HISTORY_METRIC_NAMES.map((_, i) => (i === 0 ? ranMs : (seed * (i + 7)) % 97))

type Columns = Readonly<Record<string, readonly (number | null)[] | undefined>>
type Told = { readonly from: number; readonly columns: Columns }

function ask(
  figures: MetricsHistory,
  stepMs: number,
  fromMs = 0,
  names: readonly HistoryMetric[] = HISTORY_METRIC_NAMES,
): Told {
  const text = [...figures.toJsonChunks({ stepMs, fromMs, names })].join('')
  const { from = 0, columns = {} } = JSON.parse(`{${text}}`) as Partial<EventHistoryResponse>
  return { from, columns }
}

const writesOf = (told: Told): number =>
  (told.columns['writes'] ?? []).reduce<number>((sum, value) => sum + (value ?? 0), 0)

/** The reference model: a map by resolution and bucket number. */
class Model {
  readonly #steps = new Map<string, readonly number[]>()

  add(atMs: number, values: readonly number[]): void {
    for (const { stepMs } of HISTORY_STEPS) {
      const key = `${stepMs} ${Math.floor(atMs / stepMs)}`
      const old = this.#steps.get(key)
      const folds = Object.values(HISTORY_METRICS)
      this.#steps.set(
        key,
        old === undefined ? values : folds.map((fold, i) => aggregateMetric(fold, old[i] ?? 0, values[i] ?? 0)),
      )
    }
  }

  tell(nowMs: number, stepMs: number, fromMs: number, names: readonly ScalarMetric[]): Told {
    const last = Math.floor(nowMs / stepMs)
    const rows = HISTORY_STEPS.find((one) => one.stepMs === stepMs)?.rows ?? 0
    const from = Math.min(last, Math.max(last - rows + 1, Math.floor(fromMs / stepMs)))
    const columns = names.map((name) => {
      const at = HISTORY_METRIC_NAMES.indexOf(name)
      const column = Array.from({ length: last - from + 1 }, (_, i) => {
        const value = this.#steps.get(`${stepMs} ${from + i}`)?.[at]
        return value === undefined ? null : Number(value.toPrecision(4))
      })
      return [name, column] as const
    })
    return { from, columns: Object.fromEntries(columns) }
  }
}

test('results match the reference model, also across restarts', async () => {
  const step = fc.record({
    /** Mostly consecutive samples, with occasional downtime. */
    passMs: fc.oneof(
      { weight: 9, arbitrary: fc.integer({ min: 500, max: 5_000 }) },
      fc.integer({ max: 90 * 24 * HOUR_MS, min: 5_000 }),
    ),
    seed: fc.nat(96),
    restarts: fc.integer({ min: 0, max: 9 }).map((n) => n === 0),
  })
  const query = fc.record({
    stepMs: fc.constantFrom(...HISTORY_STEPS.map(({ stepMs }) => stepMs)),
    backMs: fc.integer({ min: -HOUR_MS, max: 100 * 24 * HOUR_MS }),
    names: fc.uniqueArray(fc.constantFrom(...HISTORY_METRIC_NAMES), { minLength: 1, maxLength: 4 }),
  })
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 60 }), fc.array(query, { maxLength: 4 }), async (steps, queries) =>
      onStage(async (stage) => {
        const model = new Model()
        let run = 1
        let figures = await stage.open(run)
        for (const { passMs, seed, restarts } of steps) {
          stage.wallMs += passMs
          const ranMs = Math.min(passMs, 5_000)
          figures.add(valuesOf(ranMs, seed))
          model.add(stage.wallMs - ranMs / 2, valuesOf(ranMs, seed))
          if (!restarts) continue
          await stage.close(figures)
          figures = await stage.open(++run)
        }
        for (const { stepMs, backMs, names } of queries) {
          const fromMs = stage.wallMs - backMs
          assert.deepEqual(ask(figures, stepMs, fromMs, names), model.tell(stage.wallMs, stepMs, fromMs, names))
        }
      }),
    ),
    { numRuns, seed: SEED },
  )
})

test('a server that is killed at any moment loses less than a minute', async () => {
  for (const livedMs of [1_000, 49_000, 51_000, 125_000, 299_000])
    await onStage(async (stage) => {
      const first = await stage.open(1)
      for (let ms = 0; ms < livedMs; ms += 1_000) {
        await stage.sleep(1_000)
        stage.wallMs += 1_000
        first.add(HISTORY_METRIC_NAMES.map((name) => (name === 'ranMs' ? 1_000 : 1)))
      }
      stage.machine.crash({ keepWrites: true, silent: false })
      stage.machine.restart()
      const kept = writesOf(ask(await stage.open(2), 5_000))
      assert.ok(kept <= livedMs / 1_000 && kept > livedMs / 1_000 - 55, `${kept} of ${livedMs / 1_000}`)
    })
})

test('after a year the file has the same size and holds the last 90 days', async () => {
  await onStage(async (stage) => {
    const figures = await stage.open(1)
    for (let hour = 0; hour < 365 * 24; hour++) {
      stage.wallMs += HOUR_MS
      figures.add(valuesOf(5_000, hour))
      if (hour % 500 === 0) await stage.sleep(60_000)
      if (hour % 500 === 1) assert.equal(stage.machine.disk.peek(FILE)?.length, FILE_BYTES)
    }
    await stage.close(figures)
    assert.equal(stage.machine.disk.peek(FILE)?.length, FILE_BYTES)
    const { columns } = ask(await stage.open(2), HOUR_MS)
    // The current hour has just begun.
    assert.equal(columns['ranMs']?.filter((value) => value !== null).length, 90 * 24 - 1)
  })
})

test('the valid rows of a corrupt, truncated or foreign file are read', async () => {
  const damage = fc.array(fc.record({ at: fc.nat(FILE_BYTES - 1), by: fc.integer({ min: 1, max: 255 }) }), {
    maxLength: 20,
  })
  const size = fc.oneof(fc.constant(FILE_BYTES), fc.nat(FILE_BYTES + 5_000))
  await onStage(async (stage) => {
    const first = await stage.open(1)
    for (let i = 0; i < 1_500; i++) {
      stage.wallMs += 5_000
      first.add(valuesOf(5_000, i))
    }
    const right = ask(first, 5_000)
    await stage.close(first)
    const whole = stage.machine.disk.peek(FILE) as Uint8Array
    let run = 1
    await fc.assert(
      fc.asyncProperty(damage, size, async (flips, length) => {
        const bytes = new Uint8Array(length)
        bytes.set(whole.subarray(0, length))
        for (const { at, by } of flips) if (at < length) bytes[at] = (bytes[at] as number) ^ by
        await new Promise<void>((done) => stage.machine.world.disk.replace(FILE, [bytes], () => done()))
        const figures = await stage.open(++run)
        for (const [name, column = []] of Object.entries(ask(figures, 5_000).columns))
          for (const [i, value] of column.entries()) assert.ok(value === null || value === right.columns[name]?.[i])
        await stage.close(figures)
        assert.equal(stage.machine.disk.peek(FILE)?.length, FILE_BYTES)
      }),
      { numRuns, seed: SEED },
    )
  })
})

test('rows from another server or a diverged copy of the directory are ignored', async () => {
  await onStage(async (stage) => {
    const first = await stage.open(7)
    stage.wallMs += 5_000
    first.add(valuesOf(5_000, 1))
    await stage.close(first)
    for (const [run, owner, isKept] of [
      [8, 'a', true],
      [8, 'b', false],
      [7, 'a', false],
    ] as const) {
      const bytes = stage.machine.disk.peek(FILE)?.slice() as Uint8Array
      const next = await stage.open(run, owner)
      assert.equal(writesOf(ask(next, 5_000)) > 0, isKept)
      await stage.close(next)
      await new Promise<void>((done) => stage.machine.world.disk.replace(FILE, [bytes], () => done()))
    }
  })
})

test('a clock that is set back an hour, or to 2040 and back, counts nothing twice', async () => {
  for (const [setMs, backMs] of [
    [-HOUR_MS, 0],
    [Date.UTC(2040, 0, 1) - BEGIN_MS, BEGIN_MS - Date.UTC(2040, 0, 1)],
  ] as const)
    await onStage(async (stage) => {
      const figures = await stage.open(1)
      const work = (minutes: number): void => {
        for (let i = 0; i < minutes * 12; i++) {
          stage.wallMs += 5_000
          figures.add(HISTORY_METRIC_NAMES.map((name) => (name === 'ranMs' ? 5_000 : 1)))
        }
      }
      work(90)
      stage.wallMs += setMs
      work(1)
      stage.wallMs += backMs
      work(45)
      for (const { stepMs } of HISTORY_STEPS)
        for (const ranMs of ask(figures, stepMs).columns['ranMs'] ?? [])
          assert.ok((ranMs ?? 0) <= stepMs + 5_000, `${ranMs} ms in a step of ${stepMs} ms`)
    })
})

test('on a full disk the server continues and retries the save', async () => {
  await onStage(async (stage) => {
    const { machine } = stage
    const first = await stage.open(1)
    machine.disk.fault = () => 'disk-full'
    stage.wallMs += 5_000
    first.add(valuesOf(5_000, 1))
    await stage.sleep(120_000)
    machine.disk.fault = undefined
    await stage.sleep(60_000)
    machine.crash({ keepWrites: true, silent: false })
    machine.restart()
    assert.ok(writesOf(ask(await stage.open(2), 5_000)) > 0)
  })
})

test('latency buckets are summed and kept beside a file of 0.4.0, which has none', async () => {
  await onStage(async (stage) => {
    const older = await stage.open(1)
    stage.wallMs += 5_000
    older.add(valuesOf(5_000, 1))
    await stage.close(older)
    await new Promise<void>((done) => stage.machine.world.disk.remove('data/past.latency', () => done()))
    const upgraded = await stage.open(2)
    stage.wallMs += 60_000
    for (let i = 0; i < 2; i++) {
      stage.wallMs += 5_000
      upgraded.add(
        valuesOf(5_000, 1),
        LATENCY_BUCKETS.map((_, bucket) => bucket),
      )
    }
    await stage.close(upgraded)
    const { columns } = ask(await stage.open(3), 60_000, BEGIN_MS, ['writes', 'writeBucket3', 'readBucket0'])
    assert.deepEqual(columns, { writes: [8, 16], writeBucket3: [null, 6], readBucket0: [null, 34] })
    assert.equal(stage.machine.disk.peek(FILE)?.length, FILE_BYTES)
  })
})
