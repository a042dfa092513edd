/** The servers keep an application's keys apart from a queue's jobs, for every writer (QUEUE-96). */
import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'
import { numbers } from './workers.testkit.ts'

const BELONGS = { code: 'invalid-request', message: /belongs to the queue "hiring"/ }
const WOULD_RUN = { code: 'invalid-request', message: /would run and delete the key "hiring\/jobs\/baker"/ }

clusterTest('no writer creates a key among the jobs of a queue', async ({ simulation, cluster, clients }) => {
  const [ann, bob] = clients
  const queue = ann.queue<string>('hiring')
  await queue.push('mail')
  await (await queue.take()).complete()
  for (const section of ['jobs', 'later', 'dead', 'claims'])
    await assert.rejects(bob.put(`hiring/${section}/baker`, '{}'), BELONGS)
  // Only a lock or a claim may have a lease.
  for (const section of ['later', 'dead'])
    await assert.rejects(bob.put(`hiring/${section}/baker`, '{}', { ttlSeconds: 60 }), BELONGS)
  const postings = bob.with({ prefix: 'hiring/' })
  const [posting, details] = [postings.op.put('jobs/baker', {}), postings.op.put('about/baker', { pay: 9 })]
  await assert.rejects(bob.writeMany([details, posting]), BELONGS)
  const nested = bob.txn().do(posting).nested()
  await assert.rejects(bob.txn().do(bob.queue('other').op.push(1), nested).commit(), BELONGS)
  assert.deepEqual(await postings.scan({ prefix: 'about/' }).all(), [])

  for (const server of cluster.servers) server.crash({ keepWrites: true, silent: false })
  for (const server of cluster.servers) server.start()
  await simulation.sleep(5_000)
  await postings.put('offices/bern', {})
  await assert.rejects(postings.put('jobs/baker', {}), BELONGS)
  await queue.push('own', { id: 'baker' })
  assert.equal((await queue.take()).value, 'own')
  assert.deepEqual(cluster.problems, [])
})

clusterTest('a queue does not start over an application’s keys, even behind a backlog', async ({ clients }) => {
  const [ann, bob] = clients
  const queue = ann.queue<string>('hiring')
  await bob.put('hiring/jobs/baker', '"posting"')
  await queue.pushMany(numbers(5_100))
  await assert.rejects(queue.take(), WOULD_RUN)
  await assert.rejects(queue.take(), WOULD_RUN)
  // The application keeps its prefix.
  await bob.put('hiring/jobs/cook', '"posting"')

  for (const id of ['baker', 'cook']) await queue.push('job', { id, replace: true })
  assert.equal((await queue.take()).value, '0')
})

clusterTest('purge spares an application’s keys in a queue that no worker has started', async ({ clients }) => {
  const [ann, bob] = clients
  const postings = bob.with({ prefix: 'hiring/' })
  await bob.writeMany(['jobs/baker', 'jobs/cook', 'about/cook'].map((key) => postings.op.put(key, { pay: 9 })))
  const queue = ann.queue<string>('hiring')
  await queue.push('mail')
  await queue.push('mail', { id: 'own' })
  assert.equal(await queue.purge(), 2)
  assert.deepEqual(
    (await postings.scan({ prefix: 'jobs/' }).all()).map(({ key }) => key),
    ['jobs/baker', 'jobs/cook'],
  )
})

clusterTest('an undo does not bring an application’s keys back as jobs', async ({ clients: [ann, bob] }) => {
  const { revision } = await bob.put('hiring/jobs/baker', '"posting"')
  await bob.delete('hiring/jobs/baker')
  const queue = ann.queue<string>('hiring')
  await queue.push('mail')
  await (await queue.take()).complete()
  const outcome = await bob.undo({ prefix: 'hiring/', revision }).catch((error: unknown) => error)
  assert.match(
    outcome instanceof Error ? outcome.message : JSON.stringify(outcome),
    /belongs to the queue|"failed":\[\{/,
  )
  assert.equal(await queue.size(), 0)
})
