/** Tests what applications and operators see of a failed attempt. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text } from '../../platform/base/index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { describeThrown, failureIn } from './job-failure.ts'
import { DEFAULT_METADATA } from './job-metadata.ts'
import { numbers, queueOf } from './workers.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

clusterTest(
  'the first failure warns once, and its job has the stack and cause',
  async ({ clients: [ann], simulation, warnings }) => {
    const queue = queueOf(ann)
    const [id = ''] = await queue.pushMany(numbers(3), { backoffMs: 60_000 })
    const worker = queue.work(async function sendInvoice() {
      throw new Error('fetch failed', { cause: new AggregateError([new Error('ECONNREFUSED')]) })
    })
    while ((await queue.counts()).delayed < 3) await simulation.sleep(100)
    await worker.stop()
    assert.match(warnings.join('\n'), /^.*failing job.*fetch failed.*ECONNREFUSED.*attempt 1.*$/)
    const [job, [listed]] = [await queue.get(id), await jobsIn(queue, 'delayed')]
    assert.ok(job?.state === 'delayed')
    assert.deepEqual(
      [listed?.failure, job.failure?.attempt, job.failure?.cause],
      [job.failure, 1, 'AggregateError; ECONNREFUSED'],
    )
    assert.match(job.failure?.stack ?? '', /sendInvoice/)
    assert.doesNotMatch(job.failure?.stack ?? '', /job-failure/, 'a path would make the trace depend on the machine')
  },
)

clusterTest('a failure keeps the code and the status, and no other property', async ({ clients: [ann] }) => {
  const queue = queueOf(ann)
  const properties = { code: 'RATE_LIMIT', status: 429, token: 'secret', headers: { authorization: 'secret' } }
  const error = Object.assign(new Error('throttled', { cause: properties }), properties)
  for (const thrown of [error, properties])
    for (const attempts of [1, 2]) {
      const id = await queue.push('mail', { attempts, backoff: '1h' })
      await (await queue.take()).fail(thrown)
      const job = await queue.get(id)
      assert.ok(job?.state === 'dead' || job?.state === 'delayed')
      assert.deepEqual([job.failure?.code, job.failure?.status], ['RATE_LIMIT', 429])
    }
  for (const { value } of (await ann.range({ prefix: 'q/' })).kvs) assert.doesNotMatch(text(value), /secret/)
})

test('a code or status is kept only as a short string or a finite number', () => {
  const codesIn = (properties: object): unknown => {
    const { code, status } = describeThrown(Object.assign(new Error('no'), properties))
    return [code, status]
  }
  assert.deepEqual(codesIn({ code: { token: 'secret' }, status: Number.NaN }), [undefined, undefined])
  assert.deepEqual(codesIn({ code: 0, status: 'x'.repeat(500) }), [0, 'x'.repeat(100)])
})

test('any thrown value is described, within bounds', () => {
  const circular: Record<string, unknown> = { status: 402n, config: { headers: { authorization: 'secret' } } }
  assert.deepEqual(describeThrown(circular), { error: '{ status: 402, config: … }' })
  circular['cause'] = circular
  const unreadable = new Proxy({}, { get: () => assert.fail() })
  for (const thrown of [undefined, null, Symbol('no'), Object.create(null), circular, unreadable])
    assert.notEqual(describeThrown(thrown).error, '')
  const { error, stack = '' } = describeThrown(new Error('x'.repeat(100_000)))
  assert.ok(error.length === 1_000 && stack.length <= 4_000 && stack.includes('job-failure.test'))
})

test('the failure that an older worker records does not inherit an earlier stack', () => {
  const metadata = { ...DEFAULT_METADATA, error: 'second', failedMs: 2, trace: { failedMs: 1, stack: 'first' } }
  assert.deepEqual(failureIn(metadata), { failure: { error: 'second', failedMs: 2 } })
})
