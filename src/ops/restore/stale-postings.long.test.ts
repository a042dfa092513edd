/** A split and a restore that begin while a legacy text index still has the postings of a deleted tenant. */
import assert from 'node:assert/strict'
import { connectClient, type TableCalls } from '../../client/index.ts'
import { createSimCluster } from '../../lab/index.ts'
import { restoreOneSpace } from './index.ts'
import { operatorTest, type Operator } from './operator.testkit.ts'

type Space = TableCalls & Pick<Operator['client'], 'indexes'>

const RECORDS = 200
const TENANTS = ['a', 'm', 'z'] as const
/** For `old`, `zebra` and `new`, in each tenant. */
const MATCHES = [
  [1, 1, 0],
  [0, 0, 1],
  [1, 1, 0],
]
/** Each of the three records that remain has the empty word, its words, and one term for its whole text. */
const ENTRIES = { inBlocks: 11, inSegments: 3 } as const
const BEFORE_SEGMENTS = { server: { beginsAsOlder: true } } as const

const notesOf = (space: Space, tenant: string) =>
  space.table<{ text: string }>('notes', { perTenant: true, search: ['text'] }).of(tenant)

const entriesOf = async (space: Space): Promise<number> => (await space.indexes())[0]?.entries ?? 0

const matchesOf = async (space: Space): Promise<number[][]> =>
  Promise.all(
    TENANTS.map(async (tenant) =>
      Promise.all(['old', 'zebra', 'new'].map(async (word) => notesOf(space, tenant).search(word).count())),
    ),
  )

/** Deletes the tenant `m`, and writes one of its ids again. */
async function beginSweep({ it }: Operator, space: Space): Promise<void> {
  const textOf = (n: number): string => `old ${Array.from({ length: 200 }, (_, at) => `w${n + at}`).join(' ')} zebra`
  for (const tenant of ['a', 'z']) await notesOf(space, tenant).put('7', { text: 'old zebra' })
  await it.simulation.sleep(1_000)
  await notesOf(space, 'm').insertMany(Array.from({ length: RECORDS }, (_, n) => ({ id: `${n}`, text: textOf(n) })))
  await space.tenant('m').delete()
  await space.tenant('m').reopen()
  await notesOf(space, 'm').put('7', { text: 'new' })
  assert.ok((await entriesOf(space)) > 20 * RECORDS, 'the sweep is over')
}

async function assertSwept({ it }: Operator, space: Space, entries: number): Promise<void> {
  assert.deepEqual(await matchesOf(space), MATCHES)
  await it.simulation.sleep(10_000)
  assert.deepEqual([await matchesOf(space), await entriesOf(space), it.cluster.problems], [MATCHES, entries, []])
}

for (const [shard, key] of [
  ['child', '~c/'],
  ['parent', '~p/'],
] as const)
  operatorTest(
    `a split during a sweep leaves no stale posting, with the tenant in the ${shard}`,
    async (operator) => {
      const { spaces } = operator.client
      await spaces.createSharded('app')
      const app = operator.client.space('app', { kind: 'sharded' })
      await beginSweep(operator, app)
      await spaces.split('app', key)
      do assert.deepEqual(await matchesOf(app), MATCHES)
      while ((await spaces.list()).some((space) => space.shard?.parent !== undefined))
      await assertSwept(operator, app, ENTRIES.inBlocks)
    },
    BEFORE_SEGMENTS,
  )

for (const [how, name] of [
  ['with its revisions', 'app'],
  ['by value', 'default'],
] as const)
  operatorTest(
    `a space that is saved during a sweep is restored ${how}, without stale postings`,
    async (operator) => {
      const { it, client, save, open, lines } = operator
      await client.spaces.create('app')
      await beginSweep(operator, client.space(name))
      const opened = await open(await save())
      assert.ok((await entriesOf(client.space(name))) > 20 * RECORDS, 'the sweep is over')
      const fresh = createSimCluster(it.simulation, 1, {}, [], 2)
      await it.until('it has a leader', () => fresh.leader() !== undefined)
      const restored = connectClient(opened.world, { endpoints: fresh.endpoints })
      await restored.maintenance.finishUpgrade()
      await restoreOneSpace({ ...opened, client: restored, addresses: fresh.endpoints, objects: undefined }, name)
      assert.equal(lines.join().includes('by value'), how === 'by value')
      await assertSwept(operator, restored.space(name), ENTRIES.inSegments)
    },
    BEFORE_SEGMENTS,
  )
