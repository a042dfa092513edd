/** What a writer and a restore do when the target loses files, damages them, or refuses some requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rangesOf, soleMember, survey } from '../../../ops/archive/index.ts'
import { beginStore, onSite, textOf } from './site.testkit.ts'

const namesIn = (site, folder) =>
  [...site.bucket.files.keys()].filter((name) => name.includes(`/${folder}/`)).toSorted()

async function archiveValues(site, client, values) {
  for (const value of values) {
    await site.simulation.sleep(1_000)
    await client.put('order', value)
    await client.maintenance.archived()
  }
}

for (const [which, position, expected] of [
  ['the last record', -1, 'shipped'],
  ['an earlier record', -2, 'packed'],
] as const)
  test(`the error for damage to ${which} names a moment that restores`, async () =>
    onSite({}, async (site) => {
      const { machine, client } = await beginStore(site)
      await archiveValues(site, client, ['packed', 'shipped', 'delivered'])
      site.kill(machine)
      site.bucket.files.get(namesIn(site, 'log').at(position))[10] ^= 1

      const { error } = await site.launch(site.addMachine())
      assert.equal(error.code, 'backup-damaged')
      const atMs = Date.parse(/--at (\S+)`/.exec(error.hint)[1])
      const { ranges } = await rangesOf(soleMember(await survey(site.filesOn(site.addMachine()))))
      assert.ok(ranges.at(-1).toMs >= atMs)
      await assert.rejects(site.restore(atMs + 1), { code: 'backup-damaged' })
      const copy = (await site.restore(atMs)).machine
      await site.start(copy, { backup: undefined })
      assert.equal(await textOf(site.connect(copy), 'order'), expected)
    }))

test('an archive without any record does not pass its image for the newest moment', async () =>
  onSite({}, async (site) => {
    site.kill((await beginStore(site)).machine)
    for (const name of namesIn(site, 'log')) site.bucket.files.delete(name)
    await assert.rejects(site.restore(), { code: 'backup-damaged' })
  }))
