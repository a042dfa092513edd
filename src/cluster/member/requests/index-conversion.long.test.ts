/** A cluster converts its indexes once its feature level rises, beside writes and crashes, and not before. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import { clusterTest } from '../scenario.testkit.ts'

type Note = { readonly email: string; readonly status: string; readonly text: string }

const RECORDS = 2_100
const PARTS = Array.from({ length: 6_100 }, (_, n) => 100_000 + n).join('; ')

const noteOf = (n: number, text: string): Note & { id: string } => ({
  id: String(n).padStart(4, '0'),
  email: `${n}@example.com`,
  status: n % 2 === 0 ? 'open' : 'done',
  text,
})

clusterTest('indexes answer rightly while they are converted', { server: { beginsAsOlder: true } }, async (it) => {
  const { simulation, cluster } = it
  await it.leader()
  const client = connectClient(simulation.process('client').world, { endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const notes = client.table<Note>('notes', { indexes: [['status']], unique: [['email']], search: ['text'] })
  await notes.insertMany(Array.from({ length: RECORDS }, (_, n) => noteOf(n, n === 0 ? PARTS : 'old')))
  while ((await client.indexes()).some(({ state }) => state !== 'ready')) await simulation.sleep(50)
  const entriesOfText = async (): Promise<number | undefined> =>
    (await client.indexes()).find(({ fields }) => fields.join().includes('[words]'))?.entries
  await simulation.sleep(3_000)
  assert.ok(((await entriesOfText()) ?? 0) > 2 * RECORDS, 'posting blocks, which the previous release can read')

  await client.maintenance.finishUpgrade()
  let round = 0
  for (; round < 4 || (await entriesOfText()) !== RECORDS; round++) {
    assert.ok(round < 200)
    const victim = round === 0 || round === 2 ? await it.leader() : undefined
    victim?.crash({ silent: false })
    victim?.start()
    const n = 1 + ((round * 997) % (RECORDS - 1))
    await notes.put(noteOf(n, '').id, noteOf(n, 'new'))
    await assert.rejects(notes.insert({ ...noteOf(n, ''), id: 'twin' }), { code: 'unique-violation' })
    assert.deepEqual(
      [await notes.search('new').count(), await notes.where({ status: 'open' }).count()],
      [round + 1, RECORDS / 2],
    )
    assert.ok((await client.indexes()).every(({ state }) => state === 'ready'))
  }
  assert.equal((await notes.search('106099').first())?.id, '0000')
  client.close()
})
