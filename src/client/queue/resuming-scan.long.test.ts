/** Calls that work through a whole queue, while the history that they began in is compacted. */
import assert from 'node:assert/strict'
import { codecs, type Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const JOBS = 200
const idOf = (i: number): string => `job-${String(i).padStart(3, '0')}`
const ids = Array.from({ length: JOBS }, (_, i) => idOf(i))

async function compactAll(client: Client): Promise<void> {
  const { header } = await client.put('other', '')
  await client.compact(header?.revision ?? assert.fail('a put has a revision'))
}

clusterTest('a purge outlasts compactions, and spares jobs that were pushed since', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  await queue.pushMany(ids, { each: (id) => ({ id }) })
  const watch = client.watch({ prefix: 'q/jobs/' })
  await watch.started
  const purged = queue.purge()
  for await (const { events } of watch) if (events.some(({ type }) => type === 'delete')) break
  await Promise.all([queue.push('new', { id: 'pushed-since' }), compactAll(client)])
  assert.ok((await queue.counts()).waiting > 1, 'the purge was still running')
  assert.equal(await purged, JOBS)
  assert.equal((await queue.take()).value, 'new')
})

clusterTest('a listing of dead jobs outlasts compactions', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  await queue.pushMany(ids, { each: (id) => ({ id, attempts: 1 }) })
  for (const _ of ids) await (await queue.take()).fail(new Error('poison'))
  const listed: string[] = []
  for await (const { id } of queue.list({ state: 'dead' })) if (listed.push(id) % 50 === 1) await compactAll(client)
  assert.deepEqual(listed, ids.toReversed())
})
