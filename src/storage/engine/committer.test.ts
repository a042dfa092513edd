/** The committer against a slow, full or failing store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, ok, type Done } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { Store, StoreTransaction } from '../../platform/world/index.ts'
import { createCommitter } from './committer.ts'

function begin(count: number) {
  const simulation = createSimulation({ seed: 'committer' })
  const { world } = simulation.process('a')
  const running: Done<void>[] = []
  const [given, told] = [[] as number[], [] as unknown[]]
  let isNewTurn = false
  let asked = 0
  const endOfTurn = (then: () => void): void => {
    assert.equal(++asked, 1, 'two steps wait for the end of the same turn')
    world.endOfTurn(() => {
      asked--
      isNewTurn = true
      then()
    })
  }
  const commit: Store['commit'] = (write, done) => {
    assert.ok(isNewTurn, 'two commits share a turn')
    isNewTurn = false
    write({} as StoreTransaction)
    running.push(done)
  }
  const committer = createCommitter({ ...world, endOfTurn }, { commit } as Store, ({ code }) => told.push(code))
  const push = (i: number): void => committer.push({ write: () => given.push(i), done: () => told.push(i) })
  const run = (forMs: number): void => void simulation.run({ untilMs: simulation.nowMs + forMs })
  /** Completes the first `some` commits in flight. */
  const end = (how: 'ok' | 'disk-full' | 'disk-failed', some = running.length): void => {
    for (const done of running.splice(0, some)) done(how === 'ok' ? ok() : err(failure(how, 'the test says so')))
    run(10)
  }
  for (let i = 0; i < count; i++) push(i)
  return { simulation, committer, given, told, push, run, end }
}

test('at most eight commits are in flight, one is submitted per turn, and each is timed', () => {
  const { committer, given, told, run, end } = begin(10)
  run(2_000)
  assert.equal(given.length, 8)
  end('ok', 1)
  assert.deepEqual([given.length, told, Math.round(committer.seconds.sum)], [9, [0], 2])
})

test('commits that hit a full disk are retried after 500 ms, in order and before later ones', () => {
  const { simulation, committer, given, told, push, run, end } = begin(3)
  run(10)
  end('ok', 1)
  for (let round = 0; round < 3; round++) {
    given.length = 0
    end('disk-full', 1)
    push(3 + round)
    run(10)
    end('disk-full')
    push(10 + round)
    run(400)
    assert.deepEqual([given, committer.refusal?.code], [[], 'disk-full'])
    run(200)
  }
  end('ok')
  run(200_000)
  assert.deepEqual(told, [0, 'disk-full', 'disk-full', 'disk-full', 1, 2, 3, 10, 4, 11, 5, 12])
  assert.deepEqual([committer.refusal, simulation.findings], [undefined, []])
})

test('a commit that hit a full disk is not overtaken by one that was about to start', () => {
  const { given, push, run, end } = begin(2)
  run(10)
  push(2)
  end('disk-full', 1)
  assert.deepEqual(given, [0, 1])
})

test('the server stops on any other commit error, or if a retry hangs for two minutes', () => {
  const broken = begin(1)
  broken.run(10)
  assert.throws(() => broken.end('disk-failed'), { invariant: 'engine-commits' })
  const { simulation, run, end } = begin(1)
  run(10)
  end('disk-full')
  run(119_000)
  assert.equal(simulation.findings.length, 0)
  run(2_000)
  assert.match(String(simulation.findings[0]?.violation), /no commit ended within/)
})

test('end calls back once, when all commits have succeeded or the rest hit a full disk', () => {
  for (const variant of ['idle', 'not begun', 'succeeds', 'refused', 'refused before']) {
    const { simulation, committer, given, told, run, end } = begin(variant === 'idle' ? 0 : 10)
    if (variant !== 'not begun') run(10)
    if (variant === 'refused before') end('disk-full')
    committer.end(() => told.push('ended'))
    assert.equal(told.includes('ended'), variant === 'idle' || variant === 'refused before', variant)
    run(10)
    for (let i = 0; i < 10; i++) end(variant === 'refused' ? 'disk-full' : 'ok', 1)
    run(200_000)
    const all = variant === 'idle' ? [] : [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
    assert.deepEqual(told, [...(variant.startsWith('refused') ? ['disk-full'] : all), 'ended'], variant)
    assert.deepEqual([given.length, simulation.findings], [variant.startsWith('refused') ? 8 : all.length, []])
  }
})
