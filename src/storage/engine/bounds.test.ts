/** The engine's resource bounds: commit and read sizes, memory accounting, and reclaimed space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, logIndex, utf8, type Result } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { layeredBench, memoryBench } from './bench.testkit.ts'
import type { Bench } from './engine.testkit.ts'
import { apply, checkpoint, close, G1, G2, list, opened, restore, settled, value } from './engine.testkit.ts'
import { createTestDisk, type TestDisk } from './store.testkit.ts'
import type { Engine, EngineOptions, ScanOptions } from './types.ts'

const PATIENT = { checkpointBytes: 1e9, maxOverlayBytes: 1e9, checkpointDelayMs: 100_000 }
const keyOf = (i: number, prefix = 'k'): Uint8Array => utf8(prefix + String(i).padStart(5, '0'))
const storedIn = (disk: TestDisk): number => disk.pairsInSlots().reduce((sum, count) => sum + count)

type Scene = { readonly bench: Bench; readonly disk: TestDisk; readonly engine: Engine }

async function on(body: (scene: Scene) => Promise<void>, options: Partial<EngineOptions> = {}): Promise<void> {
  const disk = createTestDisk('bounds')
  const bench = await layeredBench('bounds', disk)
  await body({ bench, disk, engine: await opened(bench, { ...PATIENT, ...options }) })
  await bench.end()
}

/** Stores this many pairs, in batches of ten. */
async function fill({ bench, engine }: Scene, count: number, sizeBytes = 1): Promise<void> {
  const bytes = new Uint8Array(sizeBytes)
  for (let from = 0; from < count; from += 10)
    engine.applyBatch(G1, logIndex(engine.appliedIndex(G1) + 1), (writer) => {
      for (let i = from; i < from + 10; i++) writer.put(keyOf(i), bytes)
    })
  await checkpoint(bench, engine)
}

test('a checkpoint makes commits of about 1 MiB or 4,096 changes, and no smaller ones', () =>
  on(async (scene) => {
    const { bench, disk, engine } = scene
    await fill(scene, 400, 10_000)
    assert.deepEqual([disk.counts.commits, disk.counts.largestCommitBytes < 1_200_000], [4, true])
    for (let from = 0; from < 12_000; from += 100)
      engine.applyBatch(G1, logIndex(100 + from), (writer) => {
        for (let i = from; i < from + 100; i++) writer.discard(keyOf(i, i === 7 ? 'k'.repeat(300) : 'k'))
      })
    const { overlayBytes } = engine.stats()
    assert.ok(overlayBytes > 12_000 * 8 && overlayBytes < 12_000 * 16, `${overlayBytes} bytes for discarded keys`)
    await checkpoint(bench, engine)
    assert.deepEqual([disk.counts.commits, disk.largestCommit, storedIn(disk)], [7, 4_101, 1])
    await checkpoint(bench, engine)
    assert.deepEqual([disk.counts.commits, engine.stats().checkpoints], [7, 2])
  }))

test('a restore commits about 1 MiB or 4,096 pairs at a time, with backpressure at two pending commits', async () => {
  for (const [sizeBytes, inChunk] of [
    [100_000, 11],
    [1, 4_096],
  ] as const)
    await on(async ({ bench, disk, engine }) => {
      const staged = engine.openRestore(G1, utf8('k'), utf8('l'))
      const bytes = new Uint8Array(sizeBytes)
      let added = 0
      const addAll = (): number => {
        const before = added
        while (staged.add(keyOf(added++), bytes)) assert.ok(added < 5 * inChunk)
        return added - before
      }
      disk.commitMs = 10
      assert.equal(addAll(), 2 * inChunk)
      let drains = 0
      await bench.wait<void>((done) => staged.onDrain(() => void (++drains && done())))
      assert.equal(addAll(), inChunk)
      await bench.pass(100)
      await bench.wait<void>((done) => staged.onDrain(done))
      await settled<void>(bench, (done) => staged.commit(logIndex(1), done))
      staged.abort()
      await bench.pass(100)
      assert.deepEqual([drains, disk.largestCommit, storedIn(disk)], [1, inChunk, 3 * inChunk])
    })
})

test('replaced pairs and those of an aborted restore are deleted in small commits', async () => {
  for (const end of ['commit', 'abort', 'abort at once', 'crash', 'close', 'erase'])
    await on(async (scene) => {
      const { bench, disk, engine } = scene
      apply(engine, 1, { a: '1', l: '1' }, G2)
      await fill(scene, 3_000)
      const { commits } = disk.counts
      if (end === 'erase') await bench.wait<void>((done) => engine.erase(G1, keyOf(0), utf8('l'), done))
      else {
        const staged = engine.openRestore(G1, keyOf(0), utf8('l'))
        for (let i = 0; i < 25; i++) staged.add(keyOf(i, 'kk'), new Uint8Array(100_000))
        if (end.startsWith('abort')) {
          if (end === 'abort') await bench.pass(100)
          staged.onDrain(() => assert.ok(end === 'abort', 'a restore that was given up is told to go on'))
          staged.abort()
        } else if (end === 'crash') {
          await bench.pass(100)
          await bench.crash()
        } else await settled<void>(bench, (done) => staged.commit(logIndex(500), done))
        if (end === 'close') await close(bench, engine)
        if (end === 'close' || end === 'crash') await opened(bench)
      }
      await bench.pass(100)
      const left = { commit: 25, close: 25, erase: 0 }[end] ?? 3_000
      assert.equal(storedIn(disk), 2 + left, end)
      const made = disk.counts.commits - commits
      const [least, most] = { commit: [9, 9], close: [9, 10], erase: [4, 4] }[end] ?? [2, 5]
      assert.ok(made >= (least ?? 0) && made <= (most ?? 0), `${made} commits until ${end}`)
    })
})

test('slots used by an erased group or an older version become free for restores', () =>
  on(async ({ bench, disk, engine }) => {
    await restore(bench, engine, 'b', 'c', { b: 'restored' }, 1)
    await bench.pass(100)
    await bench.wait<void>((done) => engine.erase(G1, utf8('b'), utf8('c'), done))
    apply(engine, 1, { b: 'new' })
    await checkpoint(bench, engine)
    await bench.pass(100)
    assert.deepEqual(disk.pairsInSlots(), [1, 0, 0, 0, 0, 0, 0])
    await close(bench, engine)
    const simulation = createSimulation({ seed: 'old' })
    const old = disk.open(simulation.process('old').world)
    old.commit(
      (transaction) => [2, 7].map((slot) => transaction.put(slot, utf8('m1'), utf8('half'))),
      () => undefined,
    )
    simulation.run({ untilMs: 100 })
    const next = await opened(bench)
    await restore(bench, next, 'm', 'n', { m2: 'whole' }, 2)
    await bench.pass(100)
    assert.deepEqual([list(next), storedIn(disk)], ['b=new m2=whole', 2])
  }))

test('a cursor reads one pair for its first step, and then longer and longer runs', () =>
  on(async (scene) => {
    const { disk, engine } = scene
    await fill(scene, 1_000)
    const costOf = (steps: number, options: ScanOptions, from?: number): readonly number[] => {
      const { reads, pairsRead } = disk.counts
      const cursor = engine.scan(utf8('k'), utf8('l'), options)
      for (let i = 0; i < steps; i++) cursor.next()
      if (from !== undefined) cursor.seek(keyOf(from))
      cursor.close()
      assert.equal(cursor.next(), false)
      return [disk.counts.reads - reads, disk.counts.pairsRead - pairsRead]
    }
    for (const reverse of [false, true]) {
      assert.deepEqual(costOf(1, { reverse }), [1, 1])
      assert.deepEqual(costOf(100, { reverse }), [4, 1 + 8 + 64 + 256])
      assert.deepEqual(costOf(2, { reverse }, 500), [3, 1 + 8 + 1])
      assert.deepEqual(costOf(1_001, { reverse }), [7, 1_000])
    }
    for (const options of [{ keysOnly: true }, { headsOnly: true }]) assert.deepEqual(costOf(200, options), [1, 256])
  }))

test('snapshots hold their view of the store until they or the engine are closed', () =>
  on(async ({ bench, disk, engine }) => {
    const [first, second] = [engine.openSnapshot(), engine.openSnapshot(2)]
    assert.ok(first.ok && second.ok && !engine.openSnapshot(2).ok)
    for (let i = 0; i < 2; i++) first.value.close()
    assert.equal(disk.views, 1)
    await close(bench, engine)
    assert.equal(disk.views, 0)
  }))

test('on a full disk a requested checkpoint fails at once, and close completes', () =>
  on(async ({ bench, disk, engine }) => {
    const codes: unknown[] = []
    const ask = (): void => engine.checkpoint((result) => codes.push(result.ok || result.error.code))
    disk.full = true
    for (const index of [1, 2]) {
      apply(engine, index, { a: '1' })
      ask()
    }
    await bench.pass(100)
    ask()
    await bench.pass(1)
    assert.deepEqual(codes, ['disk-full', 'disk-full', 'disk-full'])
    await close(bench, engine)
    assert.equal(codes.length, 3)
  }))

for (const [kind, makeBench] of [
  ['memory', () => memoryBench('bounds')],
  ['layered', () => layeredBench('bounds', createTestDisk('bounds'))],
] as const) {
  test(`${kind}: the sizes count what is not durable yet, also during its checkpoint, and each checkpoint is counted`, async () => {
    const bench = await makeBench()
    let durable = 0
    const engine = await opened(bench, { ...PATIENT, onDurable: () => durable++ })
    const before = engine.sizeBytes()
    const grown = (): readonly number[] =>
      [engine.stats().overlayBytes, engine.sizeBytes() - before].map((bytes) => Math.floor(bytes / 1_000))
    apply(engine, 1, { ['k'.repeat(1_000)]: 'v'.repeat(4_000) })
    assert.deepEqual(grown(), [5, 5])
    await checkpoint(bench, engine)
    apply(engine, 2, { ['k'.repeat(1_000)]: undefined })
    engine.checkpoint(() => undefined)
    apply(engine, 3, { a: 'v'.repeat(2_000) })
    const { overlayBytes, diskBytes, checkpoints, commitSeconds } = engine.stats()
    assert.ok(overlayBytes > 3_000 && overlayBytes < 4_000 && diskBytes > 4_000, `${overlayBytes} and ${diskBytes}`)
    assert.deepEqual([engine.sizeBytes(), checkpoints, durable], [overlayBytes + diskBytes, 1, 1])
    assert.ok(commitSeconds.count === 1 && commitSeconds.sum > 0 && commitSeconds.sum < 0.5)
    await settled<void>(bench, (done) => engine.defragment(done))
    await restore(bench, engine, 'x', 'y', {}, 4)
    assert.deepEqual([engine.stats().overlayBytes, durable > 2], [0, true])
    await bench.end()
  })

  test(`${kind}: a batch that comes during a checkpoint, or changes nothing, becomes durable by itself`, async () => {
    const bench = await makeBench()
    const engine = await opened(bench, { ...PATIENT, checkpointDelayMs: 1_000 })
    apply(engine, 1, { a: '1' })
    engine.checkpoint(() => undefined)
    apply(engine, 2, { a: '2' })
    // The delay is drawn between a half and one and a half of the mean.
    await bench.pass(450)
    assert.equal(engine.durableIndex(G1), 1)
    // Further batches do not postpone the checkpoint.
    apply(engine, 3, { a: '3' })
    await bench.pass(1_150)
    assert.deepEqual([engine.durableIndex(G1), engine.stats().checkpoints], [3, 2])
    apply(engine, 1, {}, groupId(3))
    await bench.pass(5_000)
    assert.deepEqual([engine.durableIndex(groupId(3)), engine.stats().checkpoints], [1, 3])
    await bench.end()
  })

  test(`${kind}: whoever is called back finds the new state, and may apply the next batch at once`, async () => {
    const bench = await makeBench()
    const engine = await opened(bench, PATIENT)
    const seen: string[] = []
    const proceed = (done: () => void) => (): void => {
      const index = engine.appliedIndex(G1)
      seen.push(`${index} ${list(engine)}`)
      apply(engine, index + 1, { k: 'next' })
      done()
    }
    apply(engine, 1, { k1: 'first' })
    await bench.wait<void>((done) => engine.checkpoint(proceed(done)))
    await bench.wait<void>((done) => engine.openRestore(G1, utf8('k'), utf8('l')).commit(logIndex(7), proceed(done)))
    await bench.wait<void>((done) => engine.erase(G1, utf8('k'), utf8('l'), proceed(done)))
    await checkpoint(bench, engine)
    assert.deepEqual([seen, engine.appliedIndex(G1), list(engine)], [['1 k1=first', '7 ', '0 '], 1, 'k=next'])
    await bench.end()
  })

  test(`${kind}: a batch that fills a commit becomes durable by itself, and the engine says so`, async () => {
    const bench = await makeBench()
    let durable = 0
    const engine = await opened(bench, { ...PATIENT, checkpointDelayMs: 100, onDurable: () => durable++ })
    for (const index of [1, 2]) {
      apply(engine, index, { a: 'v'.repeat(1_100_000) })
      if (index === 1) engine.checkpoint(() => undefined)
    }
    await bench.pass(1_000)
    assert.deepEqual([engine.durableIndex(G1), durable], [2, 2])
    await bench.end()
  })

  test(`${kind}: a cursor that has ended does not begin again after a checkpoint`, async () => {
    const bench = await makeBench()
    const engine = await opened(bench, PATIENT)
    apply(engine, 1, { a: '1' })
    const cursor = engine.scan(utf8('a'), utf8('b'))
    const steps = [cursor.next(), cursor.next()]
    await checkpoint(bench, engine)
    assert.deepEqual([...steps, cursor.next()], [true, false, false])
    await bench.end()
  })

  test(`${kind}: a close waits for the checkpoints that were asked for, and nothing is written after it`, async () => {
    const bench = await makeBench()
    const engine = await opened(bench, { ...PATIENT, checkpointDelayMs: 100 })
    const told: Result<void>[] = []
    for (const index of [1, 2]) {
      apply(engine, index, { a: `${index}` })
      engine.checkpoint((result) => told.push(result))
    }
    await close(bench, engine)
    assert.deepEqual([told.map(({ ok }) => ok), engine.durableIndex(G1)], [[true, true], 2])
    const next = await opened(bench, { ...PATIENT, checkpointDelayMs: 100 })
    apply(next, 3, { a: '3' })
    await close(bench, next)
    await bench.pass(1_000)
    assert.equal(value(await opened(bench), 'a'), '2')
    await bench.end()
  })
}
