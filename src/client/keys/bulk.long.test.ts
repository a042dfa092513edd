/** Writes and deletes of many keys. */
import assert from 'node:assert/strict'
import type { Client, PutOptions, View } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const TAGS = Array.from({ length: 125 }, (_, at) => at)

/** 420 records, with 52,500 index entries. */
async function fill(client: Client, options?: PutOptions): Promise<View<{ tags: number[] }>> {
  const notes = client.with<{ tags: number[] }>({ prefix: 'notes/' })
  await notes.index(['tags[]']).build()
  await client.writeMany(
    Array.from({ length: 420 }, (_, at) => notes.op.put(String(1_000 + at), { tags: TAGS }, options)),
  )
  return notes
}

const countOf = async (client: Client): Promise<number> =>
  (await client.range({ prefix: 'notes/', countOnly: true })).count

const revisionOf = async (client: Client): Promise<number> => (await client.range({ key: 'any' })).header?.revision ?? 0

clusterTest('writeMany runs its operations in order, however near those of one key are', async ({ clients: [ann] }) => {
  const rows = ann.with<number>({ prefix: 'rows/' })
  const { done } = await ann.writeMany([
    rows.op.put('a', 1),
    rows.op.put('a', 2),
    rows.op.put('b1', 1),
    rows.op.deleteRange({ prefix: 'b' }),
    rows.op.put('b2', 3),
    rows.op.put('c', 1),
    rows.op.delete('c'),
  ])
  const stored = (await rows.scan().all()).map(({ key, value }) => `${key}=${value}`)
  assert.deepEqual([done, stored], [7, ['a=2', 'b2=3']])
})

clusterTest('a delete of too many index entries is refused, and deleteMany does it', async ({ clients: [ann] }) => {
  const notes = await fill(ann)
  await ann.put('notes0', 'stays')
  const refused = { code: 'request-too-large', message: /deleteMany/ }
  await assert.rejects(notes.deleteRange({}), refused)
  await assert.rejects(ann.txn().do(notes.op.deleteRange({})).commit(), refused)
  assert.equal(await countOf(ann), 420)
  assert.equal(await notes.deleteMany({ from: '1010' }), 410)
  assert.deepEqual([await notes.deleteRange({}), await notes.deleteMany({})], [10, 0])
  assert.notEqual(await ann.get('notes0'), undefined)
})

clusterTest('a lease with too many index entries expires in steps', async ({ clients: [ann, bob], simulation }) => {
  const lease = await bob.grantLease(30)
  await fill(ann, { lease })
  await assert.rejects(ann.revokeLease(lease.id), { code: 'request-too-large' })
  const before = await revisionOf(ann)
  bob.close()
  await simulation.sleep(40_000)
  assert.deepEqual([await countOf(ann), (await revisionOf(ann)) - before], [0, 2])
})

/** 30 records, with 57,000 index entries. */
async function fillFew(client: Client, optionsOf: (at: number) => PutOptions): Promise<void> {
  const notes = client.with<{ tags: number[] }>({ prefix: 'notes/' })
  await notes.index(['tags[]']).build()
  const tags = Array.from({ length: 1_900 }, (_, at) => at)
  for (let at = 0; at < 30; at++) await notes.put(String(at), { tags }, optionsOf(at))
}

for (const leaseCount of [1, 3])
  clusterTest(`few keys with many index entries expire in steps, under ${leaseCount} leases`, async (cluster) => {
    const [ann, bob] = cluster.clients
    const leases = await Promise.all(Array.from({ length: leaseCount }, async () => bob.grantLease(30)))
    await fillFew(ann, (at) => ({ lease: leases[at % leaseCount] ?? assert.fail() }))
    bob.close()
    const counts = new Set<number>()
    for (let left = 400; left > 0 && !counts.has(0); left--) {
      counts.add(await countOf(ann))
      await cluster.simulation.sleep(100)
    }
    assert.deepEqual([...counts], [30, leaseCount === 1 ? 4 : 10, 0])
  })

clusterTest('an undo removes large records in several transactions', async ({ clients: [ann] }) => {
  const before = await revisionOf(ann)
  await fillFew(ann, () => ({}))
  const filled = await revisionOf(ann)
  await ann.undo({ prefix: 'notes/', revision: before })
  assert.deepEqual([await countOf(ann), (await revisionOf(ann)) - filled], [0, 2])
})
