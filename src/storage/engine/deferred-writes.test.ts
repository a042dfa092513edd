import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, text, utf8 } from '../../platform/base/index.ts'
import { layeredBench } from './bench.testkit.ts'
import { apply, checkpoint, G1, list, opened, restore, type Bench } from './engine.testkit.ts'
import { createTestDisk } from './store.testkit.ts'
import type { Engine, EngineWriter } from './types.ts'

const KEY = utf8('bookcount')

type Counter = { bench: Bench; engine: Engine; count: (otherKeys?: number) => void; saves: () => number }

/** A counter of batches, whose record is deferred. */
async function withCounter(body: (counter: Counter) => Promise<void>): Promise<void> {
  const bench = await layeredBench('deferred', createTestDisk('deferred'))
  // No checkpoint starts by itself.
  const engine = await opened(bench, { checkpointBytes: 2 ** 26, maxOverlayBytes: 2 ** 27 })
  let [batches, saves] = [0, 0]
  const save = (writer: EngineWriter): void => {
    saves++
    writer.put(KEY, utf8(String(batches)))
  }
  const count = (otherKeys = 0): void =>
    engine.applyBatch(G1, logIndex(engine.appliedIndex(G1) + 1), (writer) => {
      batches++
      writer.defer(KEY, save)
      for (let i = 0; i < otherKeys; i++) writer.put(utf8(`other${i}`), KEY)
    })
  await body({ bench, engine, count, saves: () => saves })
  await bench.end()
}

test('a deferred record is written once for many batches, and survives a crash with their index', () =>
  withCounter(async ({ bench, engine, count, saves }) => {
    for (let i = 0; i < 10; i++) count()
    engine.get(utf8('other'))
    list(engine, utf8('boo'), utf8('book'))
    list(engine, utf8('bool'), utf8('z'))
    assert.equal(saves(), 0)
    await checkpoint(bench, engine)
    assert.equal(saves(), 1)
    count()
    await bench.crash()
    const reopened = await opened(bench)
    assert.deepEqual([reopened.appliedIndex(G1), list(reopened)], [10, 'bookcount=10'])
  }))

test('every reader sees a deferred record', () =>
  withCounter(async ({ engine, count }) => {
    count()
    assert.equal(text(engine.get(KEY) ?? KEY), '1')
    const intervals = ['book booz', 'booka bookd', 'a z', 'a bookd', 'b c', 'bookc c']
    for (const [i, interval] of intervals.entries()) {
      count()
      const [start = '', end = ''] = interval.split(' ')
      assert.equal(list(engine, utf8(start), utf8(end)), `bookcount=${i + 2}`, interval)
    }
    count()
    const snapshot = engine.openSnapshot()
    assert.ok(snapshot.ok)
    count()
    assert.equal(list(snapshot.value.reader), 'bookcount=8')
    snapshot.value.close()
    count()
    assert.equal(text(engine.peek?.(KEY) ?? KEY), '10')
  }))

test('a deferred record overwrites no later write or restore', () =>
  withCounter(async ({ bench, engine, count }) => {
    count()
    apply(engine, 2, { bookcount: 'direct' })
    assert.equal(list(engine), 'bookcount=direct')
    count()
    await restore(bench, engine, 'a', 'z', { bookcount: 'restored' }, 9)
    assert.equal(list(engine), 'bookcount=restored')
  }))

test('a batch that ends a commit of the next checkpoint has its deferred record in that commit', () =>
  withCounter(async ({ count, saves }) => {
    count(5_000)
    assert.equal(saves(), 1)
  }))
