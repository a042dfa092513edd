import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { diagnoseFailure } from './diagnose.ts'
import { shrinkFaults } from './shrink-faults.ts'
import { lab, type Scene } from './index.ts'
import { redirected } from './redirect.ts'
import type { Run } from './run.ts'
import type { ProgressFile, ShrinkProgress } from './shrink-progress.ts'

async function waitsOf(scenario: (world: Scene) => unknown): Promise<string> {
  const failed = await lab.simulate(scenario, { seeds: 1 }).catch((error: Error) => error)
  assert.ok(failed instanceof Error)
  const [, ...waits] = failed.message.split('\n').filter((line) => !line.includes('with seed'))
  return waits.map((line) => line.trim()).join('\n')
}

test('a hung scenario reports its pending awaits and their locations', async () => {
  const here = /^scenario waits for (.*) at \S*diagnose\.long\.test\.[jt]s:\d+: (.*)$/
  const cases: readonly [(world: Scene) => unknown, kind: string, code: string][] = [
    [async () => await new Promise(() => {}), 'a promise', 'new Promise'],
    [async () => Promise.all([pause(5), once(new EventEmitter(), 'ready')]), 'an event', 'once('],
    [
      async (world) => {
        world.process('api', () => void createServer(() => {}).listen(80))
        await world.sleep(10)
        await fetch('http://api/')
      },
      ...(['an answer to fetch()', "fetch('http://api/')"] as const),
    ],
    [
      async () => {
        for (;;) await pause(10_000)
      },
      ...(['a timer', 'pause(10_000)'] as const),
    ],
  ]
  for (const [scenario, kind, code] of cases) {
    const [, said, line = ''] = here.exec(await waitsOf(scenario)) ?? []
    assert.equal(said, kind)
    assert.ok(line.includes(code), line)
  }
})

test('each process that waits is named, and the scenario first', async () => {
  const waits = await waitsOf(async (world) => {
    world.process('api', async () => {
      await once(new EventEmitter(), 'asked')
    })
    await new Promise(() => {})
  })
  assert.match(waits, /^scenario waits for a promise at .*\napi waits for an event at .*'asked'\)$/)
})

test('a node:test test can return a simulation directly', () => lab.simulate(() => {}, { seeds: 1 }))

const FAULT = { kind: 'stop', params: { target: 0 }, on: ['api'] } as const
const CAME = Array.from({ length: 8 }, (_, i) => ({ ...FAULT, atMs: 1_000 + i }))
const FAILED: Run = {
  simulatedMs: 9_000,
  events: 1,
  traceHash: '',
  faults: {},
  came: CAME,
  problem: { check: 'sold once', why: 'sold twice' },
}

test('a failure is printed before shrinking, and the best result is reported at the deadline', async (t) => {
  const printed: string[] = []
  t.mock.method(process.stderr, 'write', (text: string) => printed.push(text) > 0)
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  let runs = 0
  // A fresh trace hash avoids saved progress from an earlier run of this test.
  const run = { ...FAILED, traceHash: randomUUID() }
  const failed = await redirected((redirect) =>
    diagnoseFailure(redirect, {
      seed: 7,
      file: undefined,
      run,
      faults: true,
      shrink: true,
      async again(faults, isLate) {
        assert.match(printed.join(''), /^seed 7 fails by sold once: sold twice\n {2}again, alone: SKEIN_SEED=7/)
        assert.equal(isLate(), false)
        nowMs += 11_000
        runs++
        const fewer = faults as typeof CAME
        return { ...run, came: fewer, problem: fewer.length === 0 ? undefined : run.problem }
      },
    }),
  )
  assert.equal(runs, 3)
  assert.equal(failed.faults.length, 4)
  assert.match(failed.message, /\n {2}4 of 8 faults left after 2 runs with fewer, and 30 s were over; the next search/)
  assert.equal(printed.join('').includes('what had broken'), false, 'the faults are listed once, in the error')
})

test('interrupted shrinking resumes, and repeats no passing run', async () => {
  let notes: ShrinkProgress | undefined
  const notebook: ProgressFile = { read: () => notes, write: (now) => ((notes = now), true) }
  const tried: string[] = []
  const search = async (needed: readonly number[], most: number): Promise<Run> => {
    let runs = 0
    return shrinkFaults({
      run: FAILED,
      notebook,
      seconds: 30,
      isLate: () => runs > most,
      async again(faults) {
        runs++
        const fewer = faults as typeof CAME
        const has = needed.every((one) => fewer.some(({ atMs }) => atMs === one))
        if (runs <= most && !has) tried.push(JSON.stringify(fewer))
        return { ...FAILED, came: fewer, problem: has ? FAILED.problem : undefined }
      },
    })
  }
  const all = CAME.map(({ atMs }) => atMs)
  let calls = 1
  // All faults are needed, and each call has time for only two runs.
  let found = await search(all, 2)
  assert.match(found.search ?? '', /^8 of 8 faults left after 2 runs with fewer, and 30 s were over; the next/)
  while (found.search?.endsWith('each of them is needed') !== true && calls++ < 20) found = await search(all, 2)
  assert.equal(found.came.length, 8)
  assert.ok(calls > 3 && calls < 20, `${calls} calls`)
  assert.equal(new Set(tried).size, tried.length)

  // Saved progress is discarded once its smallest fault list no longer fails.
  notes = undefined
  for (const needed of [1_003, 1_005]) {
    found = await search([needed], 100)
    assert.deepEqual(
      found.came.map(({ atMs }) => atMs),
      [needed],
    )
  }
})
