/** Tests the batching of metadata reads. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { latin1, utf8 } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { createSimulation } from '../../lab/index.ts'
import type { RangeResponse } from '../../protocol/etcd/index.ts'
import type { MetadataSpace } from './metadata-space.ts'
import { batchReads } from './batched-reads.ts'
import { range } from './transactions.ts'

/** A transaction has at most this many operations. */
const MOST = 128
const TOOK_MS = 10

test('each caller gets its own responses, from sequential transactions within the size limit', () => {
  const asked = fc.array(fc.record({ count: fc.integer({ min: 1, max: MOST }), afterMs: fc.nat(8) }), { maxLength: 30 })
  fc.assert(
    fc.property(asked, fc.nat(5), (questions, failing) => {
      const simulation = createSimulation({ seed: 1 })
      const { world } = simulation.process('a')
      let [running, reads, onResponse] = [0, 0, 0]
      const read = batchReads(world, (ranges, untilMs, done) => {
        assert.equal(++running, 1)
        assert.ok(ranges.length <= MOST && untilMs > simulation.nowMs)
        const isFailing = ++reads === failing
        const responses = ranges.map(({ key }): RangeResponse => {
          const kv = { key, value: key, createRevision: 1, modRevision: 1, version: 1, lease: 0n }
          return { kvs: [kv], more: false, count: 1 }
        })
        world.clock.setTimer(TOOK_MS, () => {
          running--
          done(isFailing ? LOST : { ok: true, value: responses })
        })
      })
      let atMs = 0
      for (const [i, { count, afterMs }] of questions.entries()) {
        const names = Array.from({ length: count }, (_, at) => `${i}/${at}`)
        atMs += afterMs
        world.clock.setTimer(atMs, () =>
          read(
            names.map((name) => range(utf8(name))),
            simulation.nowMs + 60_000,
            (responses) => {
              onResponse++
              if (!responses.ok) return
              const keys = responses.value.flatMap(({ kvs }) => kvs.map(({ key }) => latin1(key)))
              assert.deepEqual(keys, names)
            },
          ),
        )
      }
      simulation.run()
      assert.deepEqual([onResponse, running, simulation.findings], [questions.length, 0, []])
    }),
    { seed: SEED, numRuns: 50 },
  )
})

type Answers = Parameters<Parameters<MetadataSpace['read']>[2]>[0]
const LOST: Answers = { ok: false, error: { code: 'ServiceUnavailable', message: '' } }
