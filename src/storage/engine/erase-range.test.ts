/** Erasing a group removes all its data, in both engines. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { lmdbBench, memoryBench } from './bench.testkit.ts'
import { apply, checkpoint, G1, G2, list, opened, restore } from './engine.testkit.ts'

for (const [kind, makeBench] of [
  ['memory', () => memoryBench('erasure')],
  ['lmdb', () => lmdbBench()],
] as const) {
  test(`${kind}: an erased group leaves nothing, not even its index, and can begin again at once`, async () => {
    const bench = await makeBench()
    const engine = await opened(bench, { checkpointDelayMs: 1 })
    for (let i = 1; i <= 30; i++) apply(engine, i, { [`b${i}`]: 'x', a: `${i}` })
    apply(engine, 1, { y: '2' }, G2)
    // The restore moves the key range to another slot, which must be erased too.
    await restore(bench, engine, 'b', 'c', { b1: 'r', b2: 'r' }, 31)
    apply(engine, 32, { b3: 'not on disk yet' })
    await bench.wait<void>((done) => engine.erase(G1, utf8('b'), utf8('c'), done))
    assert.equal(list(engine), 'a=30 y=2')
    assert.equal(engine.appliedIndex(G1), 0)
    assert.equal(engine.durableIndex(G1), 0)
    apply(engine, 1, { b7: 'new' })
    await bench.pass(50)
    await checkpoint(bench, engine)
    await bench.crash()
    const after = await opened(bench)
    assert.equal(list(after), 'a=30 b7=new y=2')
    assert.equal(after.appliedIndex(G1), 1)
    assert.equal(after.appliedIndex(G2), 1)
    await bench.end()
  })

  test(`${kind}: a group can be erased while its restore takes effect`, async () => {
    const bench = await makeBench()
    const engine = await opened(bench)
    apply(engine, 1, { b1: 'x', a: '1' })
    const restored = restore(bench, engine, 'b', 'c', { b2: 'r' }, 2)
    await bench.wait<void>((done) => engine.erase(G1, utf8('b'), utf8('c'), done))
    await restored
    assert.equal(list(engine), 'a=1')
    assert.equal(engine.appliedIndex(G1), 0)
    await bench.end()
  })
}
