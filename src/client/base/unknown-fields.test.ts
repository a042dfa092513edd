/** Edits through a schema that also reads an older form. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { codecs } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('an edit replaces a field that the schema reads under its former name', async ({ clients: [ann] }) => {
  const current = z.object({ title: z.string(), age: z.number() })
  const former = z.object({ name: z.string(), age: z.number() }).transform(({ name, age }) => ({ title: name, age }))
  const renaming = z.preprocess(
    ({ name, ...rest }: Record<string, unknown>) => ({ ...rest, title: name ?? rest['title'] }),
    current,
  )
  for (const schema of [z.union([former, current]), renaming]) {
    const people = ann.with({ prefix: 'people/', codec: codecs.json(schema) })
    await ann.put('people/1', JSON.stringify({ name: 'Ann', age: 30, newer: true }))
    await people.update('1', (person) => ({ title: 'Bea', age: person?.age ?? 0 }))
    assert.deepEqual((await ann.with({ prefix: 'people/' }).get('1'))?.value, { title: 'Bea', age: 30, newer: true })
  }
})
