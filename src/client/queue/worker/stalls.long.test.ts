/** Tests `maxStalls`: lost workers are counted apart from failed attempts. */
import assert from 'node:assert/strict'
import { inEveryDispatchMode, queueOf } from '../workers.testkit.ts'

inEveryDispatchMode('a lost worker uses no attempt up to maxStalls, and a failure always does', async ({ clients }) => {
  const queue = queueOf(clients[0])
  /** Ends every attempt of the only job as planned, and checks that it is then dead-lettered. */
  const play = async (...outcomes: readonly ('lost' | 'failed')[]): Promise<void> => {
    for (const outcome of outcomes) {
      const lease = await clients[0].grantLease(60)
      const job = await queue.take({ lease, timeoutMs: 10_000 })
      if (outcome === 'failed') await job.fail(new Error('no'))
      await lease.revoke()
    }
    await assert.rejects(queue.take({ timeoutMs: 3_000 }), { code: 'timed-out' })
    assert.equal((await queue.counts()).dead, 1)
  }
  for (const [attempts, ...outcomes] of [
    [1, 'failed'],
    [1, 'lost', 'failed'],
    [1, 'lost', 'lost'],
    [2, 'failed', 'failed'],
    [2, 'failed', 'lost', 'failed'],
    [2, 'lost', 'failed', 'lost'],
  ] as const) {
    const id = await queue.push('mail', { attempts, maxStalls: 1, backoffMs: 0 })
    await play(...outcomes)
    await queue.dead.retry(id)
    await play(...outcomes)
    await queue.dead.delete(id)
  }
  await assert.rejects(queue.push('mail', { maxStalls: -1 }), /maxStalls is a whole number/)
})
