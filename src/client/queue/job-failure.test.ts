/** Tests what applications and operators see of a failed attempt. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterTest } from '../simulated.testkit.ts'
import { describeThrown, failureIn } from './job-failure.ts'
import { DEFAULT_METADATA } from './job-metadata.ts'
import { numbers, queueOf } from './workers.testkit.ts'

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
    const [job, [listed]] = [await queue.get(id), await queue.delayed()]
    assert.ok(job?.state === 'delayed')
    assert.deepEqual(
      [listed?.failure, job.failure?.attempt, job.failure?.cause],
      [job.failure, 1, 'AggregateError; ECONNREFUSED'],
    )
    assert.match(job.failure?.stack ?? '', /sendInvoice/)
    assert.doesNotMatch(job.failure?.stack ?? '', /job-failure/, 'a path would make the trace depend on the machine')
  },
)

test('any thrown value is described, within bounds', () => {
  const circular: Record<string, unknown> = { status: 402n, config: { headers: { authorization: 'secret' } } }
  assert.deepEqual(describeThrown(circular), { error: '{ status: 402, config: { headers: … } }' })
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
