/** The pause of a restore holds back BullMQ's workers too. */
import assert from 'node:assert/strict'
import { backendTest, start } from '../../client/bullmq/backend.testkit.ts'
import { pauseAllQueues, resumeRestoredQueues } from './index.ts'

backendTest('BullMQ’s queues are counted and paused, and its own pause is not the restore’s', async ({ machine }) => {
  const { client, open, job, nowMs } = machine()
  const [mails, held] = [open({}, 'mails'), open({}, 'held')]
  for (const backend of [mails, held]) await backend.addJob(job(), 'a')
  const [space] = await pauseAllQueues(client, nowMs())
  assert.deepEqual(
    space?.queues.map(({ queue, dueJobs, pausedBy }) => [queue, dueJobs, pausedBy]),
    [
      ['bull:held', 1, 'restore'],
      ['bull:mails', 1, 'restore'],
    ],
  )
  assert.equal(await start(mails), 0)
  await held.pause(true)
  const resumed: string[] = []
  for await (const name of resumeRestoredQueues(client, 'default')) resumed.push(name)
  assert.deepEqual([resumed, await start(mails), await start(held)], [['bull:mails'], 'a', 0])
})
