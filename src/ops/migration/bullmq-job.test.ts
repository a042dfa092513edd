import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { translateJob, type Translation } from './bullmq-job.ts'
import { configureCallOf } from './bullmq-limits.ts'

function translate(opts: object, more: Readonly<Record<string, string>> = {}, id = '7'): Translation {
  const hash = { name: 'mail', data: '{}', opts: JSON.stringify(opts), ...more }
  const fields = new Map(Object.entries(hash).map(([name, value]) => [name, utf8(value)]))
  return translateJob({
    id,
    fields,
    digest: '',
    dueMs: 0,
    sizeBytes: 0,
    hasProgress: 'progress' in more,
    hasLogs: false,
    hasChildren: false,
    hasSuccessor: false,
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
    assert.deepEqual([job.options, job.losses], [{ id: '7', attempts, backoffMs, backoffFactor, maxStalls: 1 }, []])
  }
})

test('a job keeps its jitter, and a backoff beyond a day', () => {
  const job = translate({ attempts: 30, backoff: { type: 'exponential', delay: 1_000, jitter: 0.5 } })
  assert.ok(job.type === 'job')
  assert.deepEqual([job.options.jitter, job.losses], [0.5, []])
  assert.ok((job.options.maxBackoffMs ?? 0) >= 1_000 * 2 ** 28)
})

test('a job keeps both its custom id and its priority', () => {
  const job = translate({}, { priority: '3' }, 'custom')
  assert.ok(job.type === 'job')
  assert.deepEqual([job.options.id, job.options.priority, job.losses], ['custom', -3, []])
})

test('every option that Skein lacks is a loss', () => {
  for (const [job, loss] of [
    [translate({ attempts: 2, backoff: { type: 'mine' } }), /custom backoff/],
    [translate({ de: { ttl: 5_000 } }, { deid: 'd' }), /throttling/],
    [translate({ de: {} }, { deid: 'd' }, 'custom'), /deduplication id "d"/],
    [translate({ de: { reschedule: true } }, { deid: 'd' }), /debouncing/],
    [translate({ group: { id: 'a' } }), /group/],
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

test('a job that has stalled gets no further free stall, and one that BullMQ has given up is not moved', () => {
  const job = translate({}, { stc: '1' })
  assert.ok(job.type === 'job')
  assert.equal(job.options.maxStalls, undefined)
  assert.deepEqual(translate({}, { stc: '2', defa: 'stalled' }), {
    type: 'unmovable',
    reason: 'BullMQ will fail it instead of running it: stalled',
  })
})

test('an id is custom unless it came from the counter or a scheduler', () => {
  for (const [job, isChosen] of [
    [translate({}, {}, '42'), false],
    [translate({ jobId: 'repeat:a:1' }, { rjk: 'a' }, 'repeat:a:1'), false],
    [translate({}, {}, '042'), true],
    [translate({}, {}, '9007199254740993'), true],
    [translate({ jobId: '42' }, {}, '42'), true],
    [translate({ jobId: 42 }, {}, '42'), true],
  ] as const) {
    assert.ok(job.type === 'job')
    assert.equal(job.isIdChosen, isChosen, job.options.id)
  }
})

test('options that act around a run are differences, unless Skein behaves the same', () => {
  for (const [job, difference] of [
    [translate({ removeOnComplete: true, removeOnFail: false, lifo: true, delay: 5, kl: 3 }), /^$/],
    [translate({}, {}, 'custom'), /stops deduplicating/],
    [translate({ removeOnComplete: { age: 60 } }), /removeOnComplete/],
    [translate({ removeOnFail: true }), /removeOnFail/],
    [translate({ lifo: true, attempts: 2 }), /lifo/],
    [translate({ tm: 'trace' }), /telemetry/],
    [translate({ timeout: 5 }), /unknown option "timeout"/],
  ] as const) {
    assert.ok(job.type === 'job')
    assert.match(job.differences.join(), difference)
  }
})

test('a queue’s limits become a configure call', () => {
  const meta = new Map(Object.entries({ concurrency: '4', max: '50', duration: '1000' }))
  const call = 'client.queue("mails").configure({ concurrency: 4, rate: { limit: 50, windowMs: 1000 } })'
  assert.equal(configureCallOf('mails', meta), call)
  assert.equal(configureCallOf('mails', new Map([['paused', '1']])), undefined)
})
