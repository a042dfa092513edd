/** Undo on queues that are paused, limited or strictly ordered. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import type { Client, JobQueue } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const ORDERED = { groups: { concurrency: 1 } }
const RATE = { rate: { limit: 2, windowMs: 600_000 } }
/** More than one transaction of an undo. */
const MANY = Array.from({ length: 60 }, (_, i) => i)

const now = async (client: Client): Promise<number> => (await client.historyBounds()).newestRevision

async function drain(queue: JobQueue<number>, most = Infinity): Promise<readonly number[]> {
  const values: number[] = []
  while (values.length < most) {
    const job = await queue.tryTake()
    if (job === undefined) break
    values.push(job.value)
    await job.complete()
  }
  return values
}

/** Resolves with the revision before the deletion. */
async function deleteQueue(client: Client): Promise<number> {
  const revision = await now(client)
  await client.deleteRange({ prefix: 'q/' })
  return revision
}

async function undoUntilFirstJob(client: Client, revision: number): Promise<void> {
  const killed = new AbortController()
  await assert.rejects(
    client.undo({
      prefix: 'q/',
      revision,
      signal: killed.signal,
      onKey({ key }) {
        if (text(key).startsWith('q/jobs/')) killed.abort()
      },
    }),
  )
}

clusterTest(
  'a deleted queue gets its rate, and the starts that it counted, before its jobs',
  async ({ clients: [client] }) => {
    const queue = client.queue<number>('q')
    await queue.configure(RATE)
    await queue.pushMany(MANY, { group: 'a' })
    await drain(queue, 1)
    await undoUntilFirstJob(client, await deleteQueue(client))
    assert.deepEqual(await drain(queue), [1])
  },
)

for (const when of ['before', 'after'])
  clusterTest(
    `a queue that was paused ${when} its deletion is paused during the undo`,
    async ({ clients: [client] }) => {
      const queue = client.queue<number>('q')
      await queue.configure(ORDERED)
      await queue.pushMany(MANY, { group: 'a' })
      if (when === 'before') await queue.pause()
      const revision = await deleteQueue(client)
      if (when === 'after') await queue.pause()
      await undoUntilFirstJob(client, revision)
      assert.deepEqual(await drain(queue), [])
      assert.deepEqual((await client.undo({ prefix: 'q/', revision })).reordered, [])
      assert.deepEqual(await drain(queue, 3), when === 'before' ? [] : [0, 1, 2])
    },
  )

clusterTest('jobs stay away if the limits of their queue cannot return', async ({ clients: [client] }) => {
  const queue = client.queue<number>('q')
  await queue.configure(RATE)
  await queue.pushMany([1, 2, 3])
  const options = { prefix: 'q/', revision: await deleteQueue(client), untilRevision: await now(client) }
  const { failed } = await client.undo({ ...options, prefix: 'q/jobs/' })
  assert.match(failed[0]?.reason ?? '', /only together with q\/settings/)

  await queue.configure({ keepDone: '1h' })
  for (const dryRun of [true, false]) assert.equal((await client.undo({ ...options, dryRun })).reverted, 0)
  await queue.pause()
  const { conflicts } = await client.undo(options)
  assert.deepEqual([conflicts.map((key) => text(key)), await queue.size()], [['q/settings'], 3])
})

type Mistake = (queue: JobQueue<number>, client: Client, ids: readonly string[]) => Promise<unknown>
const deletion: Mistake = async (_queue, client) => deleteQueue(client)

const MISTAKES: readonly { name: string; make: Mistake; ids?: string; pushesLater?: true; runs: string }[] = [
  { name: 'the first jobs were completed', make: async (queue) => drain(queue, 2), runs: '3,1,2' },
  { name: 'all jobs were completed', make: async (queue) => drain(queue), runs: '1,2,3' },
  {
    name: 'the last job was cancelled',
    make: async (queue, _client, ids) => queue.cancel(ids[2] ?? ''),
    runs: '1,2,3',
  },
  {
    name: 'the first job has failed',
    make: async (queue) => (await queue.take()).fail(new Error('bug')),
    runs: '2,3,1',
  },
  {
    name: 'the first job was replaced',
    make: async (queue) => queue.push(9, { id: 'a', group: 'a', replace: true }),
    ids: 'abc',
    runs: '2,3,1',
  },
  {
    name: 'the last job was replaced',
    make: async (queue) => queue.push(9, { id: 'c', group: 'a', replace: true }),
    ids: 'abc',
    runs: '1,2,3',
  },
  { name: 'jobs with ascending ids were deleted', make: deletion, ids: 'abc', runs: '1,2,3' },
  { name: 'jobs with other ids were deleted', make: deletion, ids: 'bca', runs: '3,1,2' },
  { name: 'a producer has continued', make: deletion, pushesLater: true, runs: '4,1,2,3' },
]

const PACKED_MISTAKES = MISTAKES.filter(({ ids }) => ids === undefined).map((one) =>
  Object.assign({}, one, { name: `${one.name}, in segments` }),
)

for (const { name, make, ids, pushesLater, runs } of [...MISTAKES, ...PACKED_MISTAKES])
  clusterTest(`undo names a group exactly if it loses its order: ${name}`, async ({ clients: [client] }) => {
    const queue = client.queue<number>('q')
    await queue.configure({ ...ORDERED, ...(name.endsWith('in segments') && { batched: true }) })
    const pushed: string[] = []
    for (const value of [1, 2, 3])
      pushed.push(await queue.push(value, { group: 'a', ...(ids !== undefined && { id: ids.charAt(value - 1) }) }))
    const revision = await now(client)
    await make(queue, client, pushed)
    const options = { prefix: 'q/', revision, untilRevision: await now(client) }
    if (pushesLater) await queue.push(4, { group: 'a' })
    const expected = runs === '1,2,3' ? [] : [{ queue: 'q', group: 'a' }]
    for (const dryRun of [true, false, false])
      assert.deepEqual((await client.undo({ ...options, dryRun })).reordered, expected)
    assert.equal((await drain(queue)).join(), runs)
  })

clusterTest(
  'automatic packing after a deletion does not keep the queue from returning',
  async ({ clients: [client] }) => {
    const queue = client.queue<number>('q')
    await queue.configure(ORDERED)
    await queue.pushMany([1, 2, 3], { group: 'g' })
    const range = { prefix: 'q/', revision: await deleteQueue(client), untilRevision: await now(client) }
    await queue.tryTake()
    assert.match(text((await client.get('q/settings'))?.value ?? assert.fail()), /autoBatched/)
    for (const dryRun of [true, false, false]) assert.deepEqual((await client.undo({ ...range, dryRun })).conflicts, [])
    assert.deepEqual((await queue.settings()).groups, ORDERED.groups)
    assert.deepEqual(await drain(queue), [1, 2, 3])
  },
)
