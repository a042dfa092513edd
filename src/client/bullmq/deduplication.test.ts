/** Random calls on jobs with one deduplication id, against a model of its holder. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import type { RangeResponse } from '../../protocol/etcd/index.ts'
import { deduplicate, holderOf, releaseDeduplication, removeHolder } from './deduplication.ts'
import type { Job } from './job-store.ts'
import { QueueKeys } from './keys.ts'
import { Transaction } from './transaction.ts'

const queue = new QueueKeys('q')
const ID = 'once'
const TTL_MS = 2
const STEP = fc.record({
  type: fc.constantFrom('add', 'add', 'addWithTtl', 'addWithTtl', 'free', 'tick', 'tick', 'finished', 'removed'),
  draw: fc.nat(9),
})

/** A transaction on an empty store. It never commits, so its own writes are all that it reads. */
class OnEmptyStore extends Transaction {
  override async ranges(): Promise<readonly RangeResponse[]> {
    return []
  }
}

function jobOf(id: string): Job {
  return { queue, id, state: undefined, record: { name: 'job', data: {}, opts: {}, timestamp: 0, deduplicationId: ID } }
}

test('a job that ends frees its deduplication id only if it still holds it', async () => {
  const seen = new Set<string>()
  const property = fc.asyncProperty(fc.array(STEP, { maxLength: 30, size: 'max' }), async (steps) => {
    let nowMs = 1_000
    const tx = new OnEmptyStore({ clusterMs: () => nowMs } as never, true, undefined)
    const jobs: Job[] = []
    let holder: { readonly jobId: string; readonly untilMs: number } | undefined
    for (const [at, { type, draw }] of steps.entries()) {
      if (type === 'add' || type === 'addWithTtl') {
        const job = jobOf(`job-${at}`)
        const options = type === 'add' ? { id: ID } : { id: ID, ttl: TTL_MS }
        assert.equal(await deduplicate(tx, job, options), holder?.jobId)
        if (holder === undefined) {
          tx.put(queue.native('jobs', job.id), job.record)
          jobs.push(job)
          holder = { jobId: job.id, untilMs: type === 'add' ? Infinity : nowMs + TTL_MS }
        }
      } else if (type === 'free') {
        assert.equal(await removeHolder(tx, queue, ID), holder === undefined ? 0 : 1)
        holder = undefined
      } else if (type === 'tick') {
        nowMs++
        if (holder !== undefined && holder.untilMs <= nowMs) holder = undefined
      } else {
        const [job] = jobs.splice(draw % jobs.length, 1)
        if (job === undefined) continue
        await releaseDeduplication(tx, job, type)
        if (type === 'removed') tx.delete(queue.native('jobs', job.id))
        if (holder === undefined) continue
        const isHolder = holder.jobId === job.id
        const hasTtl = holder.untilMs !== Infinity
        seen.add(`${type} ${isHolder ? 'as' : 'beside'} a holder ${hasTtl ? 'with' : 'without'} a TTL`)
        // A TTL outlasts a finished job, but not a removed one.
        if (isHolder && (type === 'removed' || !hasTtl)) holder = undefined
      }
      assert.equal((await holderOf(tx, queue, ID))?.jobId, holder?.jobId, `after step ${at}`)
    }
  })
  await fc.assert(property, { seed: SEED, numRuns: 200 })
  assert.equal(seen.size, 8, [...seen].join(', '))
})
