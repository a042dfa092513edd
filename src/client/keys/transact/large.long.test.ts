/** Transactions beyond etcd's limit of 128 operations. */
import assert from 'node:assert/strict'
import type { Client, View } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

type Member = { team: string; email: string; tags?: string[] }
const SLOW = { timeoutMs: 60_000 }
const idsOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`.padStart(4, '0'))
const memberOf = (id: string, team = 'a'): Member => ({ team, email: `${id}@example.com` })

const moveAll = async (host: Pick<Client, 'transact'>, view: Pick<View<Member>, 'op' | 'get'>, ids: string[]) =>
  host.transact(async (tx) => {
    await tx.getMany(view, ids)
    for (const id of ids) tx.do(view.op.put(id, memberOf(id, 'b')))
  }, SLOW)

clusterTest('a transaction reads and writes 2,000 keys at one revision', async ({ clients: [client] }) => {
  const members = client.with<Member>({ prefix: 'm/', unique: [['email']] })
  const team = members.index(['team']).where({ team: 'b' })
  const ids = idsOf(2_000)
  await moveAll(client, members, ids)
  const all = await members.scan().all()
  assert.deepEqual([await team.count(), new Set(all.map(({ modRevision }) => modRevision)).size], [2_000, 1])

  await assert.rejects(
    client.transact(async (tx) =>
      tx.do(...ids.map((id) => members.op.put(`x${id}`, memberOf(id === '1999' ? id : `x${id}`)))),
    ),
    { code: 'unique-violation' },
  )
  await assert.rejects(moveAll(client, members, idsOf(2_100)), { details: { maxItems: 2_048 } })
  await client.transact(async (tx) => {
    for (const { key } of await tx.range(members)) tx.do(members.op.delete(key))
  }, SLOW)
  assert.deepEqual([await team.count(), (await members.scan().all()).length], [0, 0])
})

clusterTest('the last of 2,000 reads is guarded too', async ({ clients: [ann, bob] }) => {
  const ids = idsOf(2_000)
  const counters = ann.with<number>({ prefix: 'c/' })
  let runs = 0
  await ann.transact(async (tx) => {
    const values = await tx.getMany(counters, ids)
    if (++runs === 1) await bob.with<number>({ prefix: 'c/' }).put('1999', 5)
    tx.do(counters.op.put('copy', values.at(-1) ?? 0))
  }, SLOW)
  assert.deepEqual([runs, (await counters.get('copy'))?.value], [2, 5])
})

clusterTest(
  'a job completes with 2,000 operations, returned or in its transaction',
  async ({ clients: [client], simulation }) => {
    const [view, queue] = [client.with<number>({ prefix: 'n/' }), client.queue<string>('jobs')]
    const putsOf = (kind: string) => idsOf(2_000).map((id) => view.op.put(`${kind}/${id}`, 1))
    const worker = queue.work(async (job) => {
      if (job.value === 'returned') return putsOf(job.value)
      if (job.value === 'step')
        return job.step('write', async (step) => step.transact(async (tx) => tx.do(...putsOf(job.value))))
      return job.transact(async (tx) => tx.do(...putsOf(job.value)))
    })
    const kinds = ['returned', 'transact', 'step']
    await queue.pushMany(kinds, { attempts: 1 })
    for (let round = 0; round < 60 && (await queue.size()) > 0; round++) await simulation.sleep(1_000)
    await worker.stop()
    assert.equal((await queue.counts()).dead, 0)
    assert.equal((await client.range({ prefix: 'n/', countOnly: true })).count, 6_000)
  },
)

clusterTest('a sharded space takes a large transaction within one partition key', async ({ clients: [client] }) => {
  await client.spaces.createSharded('wide')
  const space = client.space('wide', { kind: 'sharded' })
  const members = space.with<Member>({})
  const ids = idsOf(500).map((id) => `acme/${id}`)
  await moveAll(space, members, ids)
  assert.equal((await members.get('acme/0499'))?.value.team, 'b')
  const across = space.transact(async (tx) => tx.do(...ids.map((id) => members.op.delete(id))), {
    acrossPartitions: true,
  })
  await assert.rejects(across, { code: 'invalid-request' })
})

clusterTest(
  'a commit with many index entries is applied whole, also across a crash, or refused',
  async ({ clients: [client], cluster, simulation }) => {
    const members = client.with<Member>({ prefix: 'm/' })
    const tags = idsOf(40)
    const tagged = members.index(['tags[]', 'email']).where({ tags: '0039' })
    const write = async (count: number, email: string) =>
      client
        .txn()
        .do(...idsOf(count).map((id) => members.op.put(id, { team: 'a', email, tags })))
        .commit(SLOW)
    await tagged.count()
    await assert.rejects(write(2_000, 'x'.repeat(300)), { code: 'request-too-large', message: /index entries/ })

    const writing = write(1_000, 'a')
    const seen = new Set<number>()
    for (let round = 0; round < 20; round++) {
      seen.add(await tagged.count(SLOW).catch(() => 0))
      if (round === 2) for (const server of cluster.servers) server.crash({ keepWrites: true, silent: false })
      if (round === 2) for (const server of cluster.servers) server.start()
      await simulation.sleep(round < 3 ? 1 : 200)
    }
    await writing
    assert.deepEqual(
      [...seen.add(0).add(await tagged.count())].toSorted((a, b) => a - b),
      [0, 1_000],
    )
  },
)
