/** Searches of an embedded store, which run on the application's thread, beside the deletion of a tenant and its undo. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Skein } from '../../src/index.ts'

const RECORDS = 600

test('a tenant that returns right after its deletion is found by its new words alone, and by its old ones after an undo', async (context) => {
  const skein = Skein.open({ temporary: true })
  context.after(() => skein.stop())
  // On a busy machine, a start can outlast a call's timeout.
  await skein.start()
  const { client } = skein
  const notes = client.table<{ text: string }>('notes', { perTenant: true, search: ['text'] }).of('acme')
  const entries = async (): Promise<number | undefined> => (await client.indexes())[0]?.entries
  const countsOf = async (...words: readonly string[]): Promise<readonly number[]> =>
    Promise.all(words.map(async (word) => notes.search(word).count()))
  const textOf = (n: number): string => `old ${Array.from({ length: 40 }, (_, at) => `w${n + at}`).join(' ')} zebra`
  await notes.insertMany(Array.from({ length: RECORDS }, (_, n) => ({ id: `${n}`, text: textOf(n) })))
  while ((await client.indexes())[0]?.state !== 'ready') await pause(10)
  // Only a client that reads often gets local reads.
  for (let left = 200; left > 0; left--)
    assert.equal((await notes.search('zebra').page({ limit: 1 })).records.length, 1)
  const [before, { revision }] = [await entries(), await client.put('before', '')]

  await client.tenant('acme').delete()
  await client.tenant('acme').reopen()
  await notes.put('7', { text: 'new' })
  do assert.deepEqual(await countsOf('old', 'zebra', 'new'), [0, 0, 1])
  while (((await entries()) ?? 0) > 5)

  await client.undo({ prefix: client.tenant('acme').prefix, revision })
  assert.deepEqual(await countsOf('old', 'zebra', 'new'), [RECORDS, RECORDS, 0])
  assert.equal(await entries(), before)
})
