import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import type { Translation } from './bullmq-job.ts'
import { translateJob } from './bullmq-job.ts'

function translate(opts: object, more: Readonly<Record<string, string>> = {}, id = '7'): Translation {
  const hash = { name: 'mail', data: '{}', opts: JSON.stringify(opts), ...more }
  const fields = new Map(Object.entries(hash).map(([name, value]) => [name, utf8(value)]))
  return translateJob({
    id,
    fields,
    digest: '',
    dueMs: 0,
    hasChildren: false,
    isNextOfScheduler: false,
    isQueuePaused: true,
  })
}

test('the remaining attempts and the next backoff are those of BullMQ', () => {
  const exponential = { type: 'exponential', delay: 100 }
  for (const [opts, fields, attempts, backoffMs, backoffFactor] of [
    [{ attempts: 0 }, {}, 1, 0, 1],
    [{ attempts: 3 }, {}, 3, 0, 1],
    [{ attempts: 3, backoff: 500 }, { atm: '1' }, 2, 500, 1],
    [{ attempts: 6, backoff: exponential }, { atm: '3' }, 3, 800, 2],
    [{ attempts: 6, backoff: exponential }, { attemptsMade: '3' }, 3, 800, 2],
    [{ attempts: 2, backoff: { type: 'custom' } }, { atm: '2' }, 1, 0, 1],
  ] as const) {
    const job = translate(opts, fields)
    assert.ok(job.type === 'job')
    assert.deepEqual([job.options, job.losses], [{ id: '7', attempts, backoffMs, backoffFactor }, []])
  }
})

test('a job keeps both its custom id and its priority', () => {
  const job = translate({}, { priority: '3' }, 'custom')
  assert.ok(job.type === 'job')
  assert.deepEqual([job.options.id, job.options.priority, job.losses], ['custom', -3, []])
})

test('every option that Skein lacks is a loss', () => {
  for (const [job, loss] of [
    [translate({ attempts: 2, backoff: { type: 'mine' } }), /custom backoff/],
    [translate({ attempts: 2, backoff: { type: 'fixed', delay: 9, jitter: 0.5 } }), /jitter/],
    [translate({ attempts: 30, backoff: { type: 'exponential', delay: 1_000 } }), /beyond one day/],
    [translate({ de: { ttl: 5_000 } }, { deid: 'd' }), /throttling/],
    [translate({ de: {} }, { deid: 'd' }, 'custom'), /deduplication id "d"/],
    [translate({}, { progress: '{"row":9}' }), /progress/],
  ] as const) {
    assert.ok(job.type === 'job')
    assert.match(job.losses.join(), loss)
  }
})

test('jobs of flows, and jobs that are not JSON, cannot be moved', () => {
  for (const fields of [{ parentKey: 'bull:a:1' }, { data: '{' }, { opts: 'x' }])
    assert.equal(translate({}, fields).type, 'unmovable')
})
