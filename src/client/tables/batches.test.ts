/** The batches of `insertMany`, in a simulated cluster. */
import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

type Note = { readonly email: string; readonly text?: string }

const notesUpTo = (count: number, text: string = ''): (Note & { id: string })[] =>
  Array.from({ length: count }, (_, n) => ({ id: `n${n}`, email: `${n}@example.com`, text }))

clusterTest('insertMany commits 500 small records at once, and names an id that exists', async ({ clients: [ann] }) => {
  const notes = ann.table<Note>('notes', { unique: [['email']] })
  await notes.insert({ id: 'n530', email: 'first@example.com' })
  const before = (await ann.put('mark', '')).revision
  await assert.rejects(notes.insertMany(notesUpTo(560)), (error: Error & { code: string; details: object }) => {
    assert.equal(error.code, 'already-exists')
    assert.match(error.message, /"n530".*the first 500 operations are done/)
    return true
  })
  assert.equal((await ann.put('mark', '')).revision, before + 2)
  assert.deepEqual([await notes.count(), (await notes.get('n530'))?.email], [501, 'first@example.com'])
})

clusterTest('insertMany commits 100 large records at once', async ({ clients: [ann] }) => {
  const notes = ann.table<Note>('notes')
  await notes.insert({ email: 'first@example.com' })
  const before = (await ann.put('mark', '')).revision
  await notes.insertMany(notesUpTo(101, 'x'.repeat(3_000)))
  assert.equal((await ann.put('mark', '')).revision, before + 3)
})
