import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulationOf } from '../../lab/sim/simulation.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { Target } from '../backup/index.ts'
import { receiptIn } from './receipt.ts'
import { NO_CONTENT, type StoredRecord } from './server-archive.ts'
import { TargetFiles } from './target-files.ts'

test('the first repetition of a stalled request asks for a new connection', async () => {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  const get: Target['get'] = async (_name, attempt) =>
    attempt?.followsStall === true ? Uint8Array.of(1) : new Promise(() => undefined)
  const target = { location: 'bucket', target: { get } as Target, cipher: undefined, isSingleWriter: false }
  const files = new TargetFiles(simulation.process('server').world, target)
  await simulation.runAsync(async () => files.getPlain('mark'), { untilMs: 60_000 })
  assert.equal(files.counts.get, 2)
})

test('a closed archive without a receipt vouches for the image of its last break', () => {
  const closed = { ...NO_CONTENT, state: { isClosed: true, lastBreak: 7, atMs: 5 } } as unknown as StoredRecord
  assert.deepEqual(receiptIn(closed), { number: 7, atMs: 5 })
})
