/** What `skein doctor` says about a constraint that was stored over duplicates. */
import assert from 'node:assert/strict'
import { clusterTest } from '../../client/simulated.testkit.ts'
import { examineDuplicates } from './duplicates.ts'
import { SkippedChecks } from './skipped-checks.ts'

clusterTest('the duplicates under a stored constraint are listed by tenant', async ({ clients: [ann] }) => {
  await ann.spaces.createSharded('app', { splits: ['~b/'] })
  for (const space of [ann, ann.space('app', { kind: 'sharded' })]) {
    const people = space.table('people', { perTenant: true, indexes: [['email']] })
    await people.of('a').insertMany([{ id: '1', email: 'x' }, ...Array.from({ length: 120 }, () => ({}))])
    await people.of('b').insertMany([
      { id: '1', email: 'x' },
      { id: '2', email: 'y' },
      { id: '3', email: 'x' },
    ])
    await people.of('c').insert({ email: 'x' })
    const [stored] = await space.tables()
    await space.put('~~/tables/people', JSON.stringify({ ...stored, unique: [['email']] }))
    while ((await space.indexes()).some(({ state }) => state !== 'ready'));
  }
  const skipped = new SkippedChecks()
  const examine = async (mayContinue: boolean) =>
    examineDuplicates(ann, await ann.spaces.list(), () => mayContinue, skipped.skip)
  const { findings, unfinished } = await examine(true)
  const listed = ['"1" and "3" of the tenant "b"']
  assert.deepEqual(
    [findings.map(({ evidence }) => evidence), unfinished, skipped.findings()],
    [[listed, listed], [], []],
  )
  const tables = ['the table people in app', 'the table people in default']
  assert.deepEqual(await examine(false), { findings: [], unfinished: tables })
})
