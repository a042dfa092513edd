import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { groupId, logIndex, utf8 } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { layeredBench } from './bench.testkit.ts'
import { apply, checkpoint, G1, G2, list, opened, restore, settled } from './engine.testkit.ts'
import { createTestDisk } from './store.testkit.ts'
import type { Engine, EngineRestore } from './types.ts'

/** The store of these tests has seven slots for data, and these are more groups. */
const GROUPS = 12

type Step = { readonly type: 'begin' | 'commit' | 'abort' | 'erase' | 'put' | 'pass' | 'crash'; readonly group: number }

const step: fc.Arbitrary<Step> = fc.record({
  type: fc.constantFrom('begin', 'begin', 'commit', 'commit', 'abort', 'erase', 'put', 'pass', 'pass', 'crash'),
  group: fc.nat(GROUPS - 1),
})
const nameOf = (group: number): string => `g${String(group).padStart(2, '0')}`

/** Each group has two keys whose values say which step wrote them, or nothing. */
async function run(steps: readonly Step[]): Promise<void> {
  const disk = createTestDisk('restores')
  const bench = await layeredBench('restores', disk)
  let engine: Engine = await opened(bench, { checkpointDelayMs: 3 })
  const held = new Map<number, string>()
  const staged = new Map<number, { readonly restore: EngineRestore; readonly value: string }>()
  let index = 0
  const check = (at: number): void => {
    const expected = [...held].sort(([a], [b]) => a - b)
    const pairs = expected.flatMap(([group, value]) => [`${nameOf(group)}a=${value}`, `${nameOf(group)}b=${value}`])
    assert.equal(list(engine), pairs.join(' '), `after step ${at}`)
  }
  for (const [at, { type, group }] of steps.entries()) {
    const name = nameOf(group)
    const id = groupId(group + 1)
    const keys = [utf8(`${name}a`), utf8(`${name}b`)]
    const open = staged.get(group)
    index++
    if (type === 'begin' && open === undefined) {
      const restore = engine.openRestore(id, utf8(name), utf8(`${name}~`))
      assert.equal(restore.refusal, undefined)
      for (const key of keys) restore.add(key, utf8(`${at}`))
      staged.set(group, { restore, value: `${at}` })
    } else if (type === 'commit' && open !== undefined) {
      const to = logIndex(index)
      await settled<void>(bench, (done) => open.restore.commit(to, done))
      staged.delete(group)
      held.set(group, open.value)
    } else if (type === 'abort' && open !== undefined) {
      open.restore.abort()
      staged.delete(group)
    } else if (type === 'erase') {
      await bench.wait<void>((done) => engine.erase(id, utf8(name), utf8(`${name}~`), done))
      held.delete(group)
    } else if (type === 'put') {
      engine.applyBatch(id, logIndex(index), (writer) => {
        for (const key of keys) writer.put(key, utf8(`${at}`))
      })
      held.set(group, `${at}`)
    } else if (type === 'pass') await bench.pass(group)
    else if (type === 'crash') {
      await checkpoint(bench, engine)
      await bench.crash()
      engine = await opened(bench, { checkpointDelayMs: 3 })
      staged.clear()
    }
    check(at)
  }
  for (const { restore } of staged.values()) restore.abort()
  await bench.pass(1000)
  check(steps.length)
  const stored = disk.pairsInSlots().reduce((sum, count) => sum + count)
  assert.equal(stored, 2 * held.size, 'what no reader finds is removed from the store')
  const { commits } = disk.counts
  await bench.pass(1000)
  assert.equal(disk.counts.commits, commits, 'the cleaning ends')
  await bench.end()
}

test('with more groups than slots being restored, aborted and erased, each holds exactly its own pairs', () =>
  fc.assert(fc.asyncProperty(fc.array(step, { minLength: 40, maxLength: 120, size: 'max' }), run), {
    seed: SEED,
    numRuns: 60,
    includeErrorInReport: true,
  }))

test('a restore keeps its pairs if it begins while a full disk delays the emptying of its slot', async () => {
  const disk = createTestDisk('delayed')
  const bench = await layeredBench('delayed', disk)
  const engine = await opened(bench)
  apply(engine, 1, { a: '1' }, G2)
  // Removing so many pairs takes several commits.
  const many = Array.from({ length: 4_000 }, (_, i) => [`b${String(i).padStart(4, '0')}`, 'old'] as const)
  await restore(bench, engine, 'b', 'c', Object.fromEntries(many), 1)
  await restore(bench, engine, 'b', 'c', { b: 'newer' }, 2)
  disk.full = true
  await bench.pass(10)
  const staged = engine.openRestore(G1, utf8('b'), utf8('c'))
  staged.add(utf8('b'), utf8('newest'))
  disk.full = false
  await settled<void>(bench, (done) => staged.commit(logIndex(3), done))
  await bench.pass(1_000)
  assert.equal(list(engine), 'a=1 b=newest')
  await bench.end()
})

test('a restore keeps its pairs if another one in the same slot is aborted', async () => {
  const disk = createTestDisk('shared')
  const bench = await layeredBench('shared', disk)
  const engine = await opened(bench)
  const first = engine.openRestore(G2, utf8('a'), utf8('b'))
  for (const [i, name] of ['c', 'd', 'e', 'f', 'g'].entries()) await restore(bench, engine, name, `${name}~`, {}, i + 1)
  const second = engine.openRestore(G1, utf8('m'), utf8('n'))
  // Such values go to the store at once.
  for (const [staged, key] of [
    [first, 'a'],
    [second, 'm'],
  ] as const)
    staged.add(utf8(key), new Uint8Array(1_100_000))
  await bench.pass(100)
  assert.equal(Math.max(...disk.pairsInSlots()), 2)
  first.abort()
  await bench.pass(100)
  await settled<void>(bench, (done) => second.commit(logIndex(9), done))
  assert.deepEqual([engine.get(utf8('m'))?.length, Math.max(...disk.pairsInSlots())], [1_100_000, 1])
  await bench.end()
})
