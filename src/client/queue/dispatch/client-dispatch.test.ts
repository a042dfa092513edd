/** Tests client-side job dispatch, as used on etcd and before an upgrade is finished. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { codecs, type Client } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'

const queueOf = (client: Client) => client.queue('q', codecs.text)
const choosing = (name: string, tell: (scene: Scene) => Promise<void>): void =>
  clusterTest(name, tell, { beginsAsOlder: true })

choosing('each job is begun once, however many workers take jobs at the same time', async ({ simulation, clients }) => {
  const begun: string[] = []
  const errors: unknown[] = []
  const work = async ({ value }: { readonly value: string }): Promise<void> => {
    begun.push(value)
    await simulation.sleep(Number(value) % 7 === 0 ? 1_500 : 20)
  }
  // Promoting delayed jobs slows the list's refresh, so workers claim from the old list meanwhile.
  const push = async (i: number): Promise<unknown> =>
    queueOf(clients[0]).push(`${i}`, i % 3 === 0 ? { delayMs: i * 10 } : {})
  await Promise.all(Array.from({ length: 150 }, async (_, i) => push(i)))
  const workers = clients.map((client) =>
    queueOf(client).work(work, { concurrency: 8, onError: (error) => errors.push(error) }),
  )
  while ((await queueOf(clients[0]).size()) > 0) await simulation.sleep(200)
  for (const worker of workers) await worker.stop()
  assert.deepEqual([begun.length, new Set(begun).size, errors], [150, 150, []])
})

choosing(
  'an urgent job is found at once by a client that has just seen all others',
  async ({ clients: [ann, bob] }) => {
    const queue = queueOf(ann)
    for (const value of ['a', 'b']) await queueOf(bob).push(value)
    for (const value of ['a', 'b']) {
      const job = await queue.tryTake()
      assert.equal(job?.value, value)
    }
    await queueOf(bob).push('urgent', { priority: 9 })
    assert.equal((await queue.tryTake())?.value, 'urgent')
  },
)

choosing('an urgent due job does not wait for the backlog of due jobs', async ({ simulation, clients: [ann, bob] }) => {
  await queueOf(ann).pushMany(
    Array.from({ length: 100 }, () => 'bulk'),
    { delayMs: 1_000 },
  )
  await queueOf(ann).push('urgent', { delayMs: 1_500, priority: 9 })
  await queueOf(ann).push('not due', { delayMs: 60_000, priority: 9 })
  await simulation.sleep(2_000)
  assert.equal((await queueOf(bob).take()).value, 'urgent')
  assert.deepEqual(await queueOf(ann).counts(), { waiting: 100, active: 1, delayed: 1, dead: 0 })
})

choosing('large delayed jobs become free in several steps', async ({ simulation, clients: [ann, bob] }) => {
  const value = 'x'.repeat(200_000)
  for (let i = 0; i < 10; i++) await queueOf(ann).push(value, { delayMs: 1_000 })
  await simulation.sleep(2_000)
  assert.equal((await queueOf(bob).take({ timeoutMs: 10_000 })).value.length, value.length)
  assert.deepEqual(await queueOf(ann).counts(), { waiting: 9, active: 1, delayed: 0, dead: 0 })
})

for (const beginsAsOlder of [true, false])
  clusterTest(
    `a worker waits on although the history was compacted while it was cut off, ${beginsAsOlder ? 'by itself' : 'at servers'}`,
    async ({ simulation, cluster, clients: [ann, bob] }) => {
      const waiting = queueOf(ann).take()
      await simulation.sleep(2_000)
      for (const { name } of cluster.servers) simulation.partition('ann', name, { mode: 'reset' })
      await queueOf(bob).push('a')
      const { revision } = await bob.put('other', '')
      await bob.compact(revision)
      await simulation.sleep(1_000)
      for (const { name } of cluster.servers) simulation.heal('ann', name)
      const job = await waiting
      assert.equal(job.value, 'a')
      assert.equal(await codeOf(job.giveBack({ delayMs: -1 })), 'invalid-request')
      assert.equal((await queueOf(bob).counts()).active, 1, 'what was refused has changed nothing')
      await job.complete()
    },
    { beginsAsOlder },
  )
