/** Many transactions that change one job, as when every event of a user moves the same deadline. */
import assert from 'node:assert/strict'
import type { Client, Operation } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { numbers, queueOf } from '../workers.testkit.ts'

const move = (client: Client): Operation<unknown> =>
  queueOf(client).op.push('remind', { id: 'deadline', replace: true, delay: '1h' })

clusterTest('functions that change one job take turns', async ({ clients: [ann], callsOf }) => {
  const moveOnce = async (): Promise<void> => ann.transact(async (tx) => tx.do(move(ann)))
  await moveOnce()
  const calls = await callsOf(async () => Promise.all(numbers(20).map(moveOnce)))
  assert.equal(calls.length, 2 * 20, 'a read and a commit each')
})

clusterTest('one timeout covers all attempts to change a job', async ({ clients: [ann, bob], simulation }) => {
  const own = move(ann)
  let attempts = 0
  const overtaken: Operation<unknown> = {
    ...own,
    async prepare(options, whole) {
      attempts++
      await own.prepare?.(options, whole)
      await Promise.all([bob.txn().do(move(bob)).commit(), simulation.sleep(1_250)])
    },
  }
  await assert.rejects(ann.txn().do(overtaken).commit({ timeoutMs: 4_000 }), { code: 'contended' })
  assert.equal(attempts, 2, 'a third would not have ended in time')
})
