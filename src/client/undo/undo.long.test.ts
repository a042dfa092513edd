import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { codecs, connectClient, type Client, type UndoneKey, type UndoOptions } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

async function contents(client: Client, prefix: string, revision?: number): Promise<Record<string, string>> {
  const kvs = await client.scan({ prefix, ...(revision !== undefined && { revision }) }).all()
  return Object.fromEntries(kvs.map(({ key, value }) => [text(key), text(value)]))
}
const line = ({ key, action, outcome }: UndoneKey): string => `${outcome} ${action} ${text(key)}`

clusterTest('undo reverts a prefix to a time, after a dry run that writes nothing', async (scene) => {
  const [client] = scene.clients
  for (const name of ['a', 'b', 'same']) await client.put(`config/${name}`, 'old')
  await scene.simulation.sleep(10_000)
  await client.delete('config/a')
  for (const key of ['config/b', 'config/c', 'config/same', 'other']) await client.put(key, 'new')
  const { revision } = await client.put('config/same', 'old')

  const planned: string[] = []
  const onKey = (one: UndoneKey): void => void planned.push(line(one))
  const plan = await client.undo({ prefix: 'config/', withinMs: 5_000, dryRun: true, onKey })
  assert.deepEqual(planned, ['reverted create config/a', 'reverted change config/b', 'reverted delete config/c'])
  assert.equal((await client.historyBounds()).newestRevision, revision)

  const result = await client.undo({ prefix: 'config/', withinMs: 5_000 })
  assert.deepEqual(result, plan)
  assert.deepEqual(await contents(client, ''), {
    'config/a': 'old',
    'config/b': 'old',
    'config/same': 'old',
    other: 'new',
  })
  await client.undo({ prefix: 'config/', revision: result.revisionBefore })
  assert.deepEqual(await contents(client, ''), await contents(client, '', revision))
})

clusterTest('undo reports each key that is written meanwhile, and overwrites none', async (scene) => {
  const [client, writer] = scene.clients
  const names = Array.from({ length: 600 }, (_, i) => `k/${1_000 + i}`)
  const { op } = client.with({ codec: codecs.text })
  const { revision } = await client.writeMany(names.filter((_, i) => i % 3 > 0).map((key) => op.put(key, 'old')))
  const bad = await client.writeMany(names.map((key, i) => (i % 3 === 1 ? op.delete(key) : op.put(key, 'bad'))))

  const undo = { isDone: false }
  const undoing = client
    .undo({ prefix: 'k/', revision, untilRevision: bad.revision })
    .finally(() => (undo.isDone = true))
  const written = new Set<string>()
  for (let i = 0; !undo.isDone; i++) {
    const some = [0, 1, 2].map((j) => names[(i * 211 + j * 199) % names.length] ?? assert.fail())
    await writer.writeMany(some.map((key) => op.put(key, 'fixed')))
    for (const key of some) written.add(key)
  }
  const { reverted, conflicts } = await undoing
  assert.ok(conflicts.length > 0 && conflicts.length < written.size, 'writes came before and after their key’s turn')
  assert.ok(conflicts.every((key) => written.has(text(key))))
  assert.equal(reverted + conflicts.length, names.length)
  const fixed = Object.fromEntries(Array.from(written, (key) => [key, 'fixed']))
  assert.deepEqual(await contents(client, 'k/'), { ...(await contents(client, 'k/', revision)), ...fixed })
})

clusterTest('undo splits large values over several transactions', async ({ clients: [client] }) => {
  let revision = 0
  for (const key of ['a', 'b', 'c']) ({ revision } = await client.put(key, key.repeat(600_000)))
  await client.deleteRange({ prefix: '' })
  assert.equal((await client.undo({ prefix: '', revision })).reverted, 3)
  assert.equal((await client.get('c'))?.value.length, 600_000)
})

clusterTest('undo skips leased keys unless asked, and never brings back a lock or a claim', async (scene) => {
  const [client] = scene.clients
  const { id } = await client.grantLease(600)
  await client.put('mails/jobs/7', 'job')
  await client.put('mails/claims/7', 'marker-of-0.1.0', { lease: id })
  await client.put('mails/claims/of-a-deleted-job', 'marker 1800000000000', { lease: id })
  await client.put(`orders/${id.toString(16)}`, '', { lease: id })
  const { revision } = await client.put('visits/ann', 'x', { lease: id })
  await client.revokeLease(id)
  const skipped = await client.undo({ prefix: '', revision })
  assert.deepEqual([skipped.reverted, skipped.leased, await contents(client, '')], [0, 1, { 'mails/jobs/7': 'job' }])
  await client.undo({ prefix: '', revision, includeLeased: true })
  assert.deepEqual(await contents(client, ''), { 'mails/jobs/7': 'job', 'visits/ann': 'x' })
})

clusterTest('an application’s leased keys under claims/ are reverted', async ({ clients: [client] }) => {
  const { id } = await client.grantLease(600)
  await client.put('insurance/claims/1', 'open', { lease: id })
  const { revision } = await client.put('insurance/claims/2', 'open', { lease: id })
  await client.delete('insurance/claims/1')
  await client.put('insurance/claims/2', 'rejected', { lease: id })
  assert.equal((await client.undo({ prefix: '', revision })).leased, 2)
  assert.equal((await client.undo({ prefix: '', revision, includeLeased: true })).reverted, 2)
  assert.deepEqual(await contents(client, ''), { 'insurance/claims/1': 'open', 'insurance/claims/2': 'open' })
})

clusterTest('undo refuses what it cannot do exactly, and writes nothing', async (scene) => {
  const [client] = scene.clients
  await client.put('a', '1')
  await scene.simulation.sleep(5_000)
  const { revision } = await client.put('a', '2')
  await scene.simulation.sleep(5_000)
  // Older than the space: reverting would delete every key.
  await assert.rejects(client.undo({ prefix: '', withinMs: 3_600_000 }), {
    code: 'compacted',
    message: /time is too early/,
  })
  const invalid = [
    undefined,
    { revision: 2 },
    { prefix: undefined, revision: 2 },
    { prefix: '' },
    { prefix: '', revision: 2, withinMs: 1_000 },
    { prefix: '', revision: 2, dryrun: true },
    { prefix: '', revision: 2, dryRun: 'true' },
    { prefix: '', revision: 0 },
    { prefix: '', revision: revision + 1 },
    { prefix: '', revision: 3, untilRevision: 2 },
    { prefix: '', withinMs: 0 },
    { prefix: '', since: new Date(Number.NaN) },
  ]
  for (const options of invalid)
    await assert.rejects(client.undo(options as UndoOptions), { code: 'invalid-request' }, JSON.stringify(options))
  await client.compact(revision)
  assert.equal((await client.historyBounds()).oldestRevision, revision)
  for (const target of [{ revision: revision - 1 }, { withinMs: 7_000 }])
    await assert.rejects(client.undo({ prefix: '', ...target }), /reaches back only to revision 3/)
  assert.equal((await client.historyBounds()).newestRevision, revision)
})

clusterTest(
  'undo leaves alone a value above 4 KiB that is written meanwhile',
  async ({ clients: [client, writer] }) => {
    const large = (letter: string): string => letter.repeat(5_000)
    const keys = Array.from({ length: 150 }, (_, i) => `k/${1_000 + i}`)
    const { op } = client.with({ codec: codecs.text })
    const { revision } = await client.writeMany(keys.map((key) => op.put(key, large('a'))))
    await client.writeMany(keys.map((key) => op.put(key, large('b'))))
    // The same bytes again: only the revision tells that this write is newer.
    const { revision: untilRevision } = await client.put('other', '')
    await writer.put('k/1001', large('b'))
    await writer.put('k/1149', large('c'))
    const { reverted, conflicts } = await client.undo({ prefix: 'k/', revision, untilRevision })
    assert.deepEqual([reverted, conflicts.map((key) => text(key))], [148, ['k/1001', 'k/1149']])
    const found = await contents(client, 'k/')
    assert.deepEqual([found['k/1000'], found['k/1001'], found['k/1149']], ['a', 'b', 'c'].map(large))
  },
)

clusterTest('undo reverts the largest value that a put accepts', async ({ clients: [client] }) => {
  const size = 1_572_864 - 7
  await assert.rejects(client.put('b', 'x'.repeat(size + 1)), { code: 'request-too-large' })
  await client.put('a', 'old')
  await client.put('b', 'x'.repeat(size))
  const { revision } = await client.put('c', 'old')
  for (const key of ['a', 'b', 'c']) await client.put(key, 'y'.repeat(4_000))
  assert.equal((await client.undo({ prefix: '', revision })).reverted, 3)
  assert.equal((await client.get('b'))?.value.length, size)
})

clusterTest('undo names each key that the servers refuse, and reverts the others', async (scene) => {
  const [root] = scene.clients
  let revision = 0
  for (const key of ['a', 'b', 'c']) ({ revision } = await root.put(key, 'old'))
  await root.deleteRange({ prefix: '' })
  for (const name of ['root', 'ann']) await root.users.add(name, 'secret')
  await root.users.grant('root', 'root')
  await root.users.roles.add('some')
  await root.users.roles.allow('some', 'read', { prefix: '' })
  for (const key of ['a', 'c']) await root.users.roles.allow('some', 'readwrite', { key })
  await root.users.grant('ann', 'some')
  await root.users.enable()
  const auth = { username: 'ann', password: 'secret' }
  const ann = connectClient(scene.simulation.process('eve').world, { endpoints: scene.cluster.endpoints, auth })
  const { reverted, failed } = await ann.undo({ prefix: '', revision })
  assert.deepEqual([reverted, failed.map(line)], [2, ['failed create b']])
  await assert.rejects(ann.undo({ prefix: '', revision }), { code: 'permission-denied' })
  ann.close()
})

clusterTest('undo reverts a key’s lease with its value, and names a lease that is gone', async ({ clients }) => {
  const [client] = clients
  const [kept, gone, added] = [await client.grantLease(600), await client.grantLease(600), await client.grantLease(600)]
  const before = { deleted: kept.id, detached: kept.id, moved: kept.id, permanent: 0n, revoked: gone.id }
  let revision = 0
  for (const [key, lease] of Object.entries(before)) ({ revision } = await client.put(key, 'same', { lease }))
  await client.delete('deleted')
  await client.put('detached', 'same')
  for (const key of ['moved', 'permanent']) await client.put(key, 'same', { lease: added })
  await gone.revoke()
  assert.equal((await client.undo({ prefix: '', revision })).leased, 5)
  const { withoutLease } = await client.undo({ prefix: '', revision, includeLeased: true })
  assert.deepEqual(
    withoutLease.map((key) => text(key)),
    ['revoked'],
  )
  const leases = (await client.scan({ prefix: '' }).all()).map(({ key, lease }) => [text(key), lease])
  assert.deepEqual(Object.fromEntries(leases), { ...before, revoked: 0n })
})

clusterTest('undo takes no lock, election or barrier from its holders, and gives none back', async ({ clients }) => {
  const [client, other] = clients
  const enter = async (name: string) => Promise.all(clients.map(async (one) => one.doubleBarrier(name, 2).enter()))
  const released = await other.lock('released')
  const left = await enter('left')
  const { newestRevision: revision } = await client.historyBounds()
  await released.release()
  await Promise.all(left.map(async (stay) => stay.leave()))
  await other.lock('taken')
  await other.election('leader').campaign('bob')
  await enter('entered')
  const before = await contents(client, '')
  const { reverted, held } = await client.undo({ prefix: '', revision, includeLeased: true })
  assert.deepEqual([reverted, held, await contents(client, '')], [0, 5, before])
})

clusterTest('undo leaves alone a key that was created and deleted again after its last revision', async (scene) => {
  const [client, writer] = scene.clients
  let revision = 0
  for (const key of ['k/a', 'k/b', 'k/c', 'k/d']) ({ revision } = await client.put(key, 'old'))
  const { revision: untilRevision } = await client.deleteRange({ prefix: 'k/' })
  for (const key of ['k/b', 'k/d']) await writer.put(key, 'new')
  for (const key of ['k/b', 'k/d']) await writer.delete(key)

  const options = { prefix: 'k/', revision, untilRevision }
  for (const dryRun of [true, false]) {
    const { reverted, conflicts } = await client.undo({ ...options, dryRun })
    assert.deepEqual([reverted, conflicts.map((key) => text(key))], [2, ['k/b', 'k/d']])
  }
  assert.deepEqual(await contents(client, 'k/'), { 'k/a': 'old', 'k/c': 'old' })

  await writer.delete('k/a')
  const again = await client.undo(options)
  assert.deepEqual([again.reverted, again.conflicts.map((key) => text(key))], [0, ['k/a', 'k/b', 'k/d']])
  assert.deepEqual(await contents(client, 'k/'), { 'k/c': 'old' })
})

clusterTest('undo reverts a range of revisions whose plan is too large to keep in memory', async (scene) => {
  const [client] = scene.clients
  let revision = 0
  for (let i = 10; i < 20; i++) ({ revision } = await client.put(`k/${i}`, 'x'.repeat(1_000_000)))
  const { revision: untilRevision } = await client.deleteRange({ prefix: 'k/' })
  for (const key of ['k/10', 'k/19']) await client.put(key, 'new').then(async () => client.delete(key))
  const { reverted, conflicts } = await client.undo({ prefix: 'k/', revision, untilRevision })
  assert.deepEqual([reverted, conflicts.map((key) => text(key))], [8, ['k/10', 'k/19']])
})

clusterTest('undo brings keys back without their lease if that is revoked while it runs', async (scene) => {
  const [client, writer] = scene.clients
  const lease = await writer.grantLease(600)
  await Promise.all(Array.from({ length: 150 }, async (_, i) => client.put(`k/${100 + i}`, 'old', { lease })))
  const { revision } = await client.put('other', '')
  await client.deleteRange({ prefix: 'k/' })

  // The undo is held up after the first of its two transactions.
  const revoke = async (): Promise<void> => {
    scene.simulation.partition('ann', 'S1')
    await lease.revoke()
    scene.simulation.heal('ann', 'S1')
  }
  let revoking: Promise<void> | undefined
  const onKey = (): void => void (revoking ??= revoke())
  const { reverted, failed } = await client.undo({ prefix: 'k/', revision, includeLeased: true, onKey })
  assert.deepEqual([reverted, failed], [150, []])
  assert.equal((await client.range({ prefix: 'k/', countOnly: true })).count, 50)
})

for (const [title, isCompacted] of [
  ['undo leaves alone a key that is created and deleted again while it runs', false],
  ['undo follows the deletions of other clients even after a compaction', true],
] as const) {
  clusterTest(title, async ({ clients, simulation }) => {
    const [client, writer] = clients
    const keys = Array.from({ length: 250 }, (_, i) => `k/${String(i).padStart(3, '0')}`)
    await Promise.all(keys.map(async (key) => client.put(key, 'old')))
    const { revision } = await client.put('other', '')
    await client.deleteRange({ prefix: 'k/' })

    // The undo is held up after the first of its three transactions.
    const interfere = async (): Promise<void> => {
      simulation.partition('ann', 'S1')
      await writer.put('other', '')
      const recreated = await writer.put('k/240', 'new')
      if (isCompacted) await writer.compact(recreated.revision)
      await writer.delete('k/240')
      simulation.heal('ann', 'S1')
    }
    let interference: Promise<void> | undefined
    const onKey = (): void => void (interference ??= interfere())
    const { reverted, conflicts } = await client.undo({ prefix: 'k/', revision, onKey })
    await interference
    assert.deepEqual([reverted, conflicts.map((key) => text(key))], [249, ['k/240']])
    assert.equal(await client.get('k/240'), undefined)
  })
}
