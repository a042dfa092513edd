/** One index for all tenants, in a simulated cluster. */
import assert from 'node:assert/strict'
import { enableAuth } from '../../../lab/scenarios/mixed/users.ts'
import { connectClient, oneOf, type Client } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { keysOf, type Ticket } from './tickets.testkit.ts'

const INVALID = { code: 'invalid-request' }

function tenantOf(client: Client, id: number) {
  const tenant = `tenants/${id}/`
  const tickets = client.with<Ticket>({ prefix: `${tenant}tickets/`, perPartition: tenant, unique: [['n']] })
  return { tickets, byStatus: tickets.index(['status', 'n']), byTag: tickets.index(['status', 'tags[]']) }
}

clusterTest('a hundred tenants share three indexes, and each finds only its own records', async (scene) => {
  const [ann] = scene.clients
  const many = Array.from({ length: 2_001 }, (_, n) => `tag ${n}`)
  for (let id = 0; id < 100; id++) {
    const { tickets, byStatus, byTag } = tenantOf(ann, id)
    await tickets.put('a', { status: 'open', n: 2, tags: id < 3 ? many : ['tag 7'] })
    await tickets.put(`b${id}`, { status: 'closed', n: 1 })
    await ann.put(`tenants/${id}/notes/a`, JSON.stringify({ status: 'open', n: 0 }))
    const first = await byStatus.where().page({ limit: 1, count: true })
    const second = await byStatus.where().page({ after: first.next })
    assert.deepEqual([keysOf(first), first.count, keysOf(second)], [`b${id}`, 2, 'a'])
    assert.equal(keysOf(await byStatus.where({ status: oneOf('open', 'closed') }).page()), `b${id},a`)
    assert.equal(keysOf(await byTag.where({ status: 'open', tags: 'tag 7' }).page()), 'a')
  }
  const { tickets, byStatus } = tenantOf(ann, 7)
  await assert.rejects(tickets.put('c', { status: 'open', n: 2 }), { code: 'unique-violation' })
  await tickets.index(['n']).build()
  const { next } = await tenantOf(ann, 8).byStatus.where().page({ limit: 1 })
  await assert.rejects(byStatus.where().page({ after: next }), INVALID)
  assert.equal((await ann.indexes()).length, 3)
  assert.deepEqual(scene.warnings, [])
})

clusterTest('a transaction conflicts with its own tenant’s writes alone', async ({ clients: [ann, bob] }) => {
  const { tickets, byStatus } = tenantOf(ann, 1)
  await byStatus.build()
  for (const [rival, expectedRuns] of [
    [2, 1],
    [1, 2],
  ] as const) {
    let runs = 0
    await ann.transact(async (tx) => {
      const n = await tx.count(byStatus.where({ status: 'open' }))
      if (runs++ === 0) await tenantOf(bob, rival).tickets.put('rival', { status: 'open', n: -1 })
      tx.do(tickets.op.put('count', { status: 'closed', n }))
    })
    assert.equal(runs, expectedRuns)
  }
})

clusterTest('a tenant’s role queries and follows its own records, and no other’s', async (scene) => {
  const [admin] = scene.clients
  await tenantOf(admin, 2).tickets.put('secret', { status: 'open', n: 1 })
  await tenantOf(admin, 2).byStatus.build()
  await admin.users.roles.add('one')
  await admin.users.roles.allow('one', 'readwrite', { prefix: 'tenants/1/' })
  await admin.users.add('one', 'secret')
  await admin.users.grant('one', 'one')
  await enableAuth(admin)
  const { world } = scene.simulation.process('tenant')
  const client = connectClient(world, {
    endpoints: scene.cluster.endpoints,
    auth: { username: 'one', password: 'secret' },
  })
  const { tickets, byStatus, byTag } = tenantOf(client, 1)
  const pages = byStatus.where().follow({ count: true })[Symbol.asyncIterator]()
  assert.equal((await pages.next()).value.count, 0)
  await tickets.put('own', { status: 'open', n: 1 })
  assert.equal(keysOf((await pages.next()).value), 'own')
  await pages.return?.()
  await byStatus.build()
  const denied = { code: 'permission-denied' }
  await assert.rejects(tenantOf(client, 2).byStatus.where().count(), denied)
  await assert.rejects(byStatus.drop(), denied)
  await assert.rejects(byTag.build(), denied)
  assert.deepEqual(await client.indexes({ prefix: 'tenants/1/' }), [])
})

clusterTest('under orders all tenants’ records, and nested keys can be skipped', async ({ clients: [ann] }) => {
  const all = ann.with<{ n: number }>({ prefix: 'tenants/' })
  for (const [n, key] of ['b/t/1', 'a/t/1', 'a/t/1/log/1', 'a/u/1', 't/1'].entries()) await all.put(key, { n })
  assert.equal(keysOf(await all.index(['n'], { under: 't/' }).where().page()), 'b/t/1,a/t/1,a/t/1/log/1')
  assert.equal(keysOf(await all.index(['n'], { under: 't/', indexNestedKeys: false }).where().page()), 'b/t/1,a/t/1')
  const flat = all.with({ prefix: 'a/t/', indexNestedKeys: false, unique: [['n']] })
  await flat.put('1/log/2', { n: 1 })
  await assert.rejects(flat.put('2', { n: 1 }), { code: 'unique-violation' })
  assert.equal(keysOf(await flat.index(['n']).where().page()), '1')
  for (const options of [
    { perPartition: 'other/' },
    { perPartition: 'ten' },
    { perPartition: true, under: 't/' },
    { under: 1 },
    { nested: false },
  ])
    assert.throws(() => all.index(['n'], options as never), INVALID)
  assert.throws(() => all.index(['[all]t/', 'n'] as never, { under: 'u/' }), INVALID)
  assert.throws(() => ann.with({}).index(['[each 1]t/', 'n']).where(), INVALID)
  assert.throws(() => ann.with({ prefix: 'user:' }).index(['n'], { perPartition: true }), INVALID)
})

clusterTest('the 30th index of tenants warns, and names the remedy', async ({ clients: [ann], warnings }) => {
  for (let id = 0; id < 30; id++) {
    assert.equal(warnings.length, 0)
    ann.with({ prefix: `tenants/${id}/` }).index(['n'])
  }
  assert.match(warnings.join(), /^index-per-tenant: .*perPartition/)
})

clusterTest('tenants below the first slash warn although perPartition is true', async (scene) => {
  const [ann] = scene.clients
  for (let id = 0; id < 30; id++) ann.with({ prefix: `tenants/${id}/tickets/`, perPartition: true }).index(['n'])
  assert.match(scene.warnings.join(), /^index-per-tenant: .*"tenants\/7\/"/)
})
