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
  const revisionOf = async (): Promise<number> => (await ann.range({ key: 'any' })).header?.revision ?? 0
  const before = await revisionOf()
  bob.close()
  await simulation.sleep(40_000)
  assert.deepEqual([await countOf(ann), (await revisionOf()) - before], [0, 2])
})
