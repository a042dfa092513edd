/** After a raise of the feature level, the previous release must not take an archive that it cannot open. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { levelOfFiles } from '../../../ops/archive/image.ts'
import { soleMember, survey } from '../../../ops/archive/index.ts'
import { takeOver } from '../../../ops/archive/takeover.ts'
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL } from '../../../platform/base/index.ts'
import { beginStore, onSite, replaceMachine, textOf } from './site.testkit.ts'
import type { Site } from './site.ts'

const UPGRADED = { beginsAsOlder: true, backup: { handOver: true } } as const

const archived = async (site: Site) => soleMember(await survey(site.filesOn(site.addMachine()))) ?? assert.fail()

async function levelOfNewestImage(site: Site): Promise<number> {
  const { archive, images } = await archived(site)
  return levelOfFiles(archive.files.world, (await archive.manifest(images.at(-1) ?? assert.fail())).files)
}

/** Asks for the archive with an id that names no level, as the previous release does. */
async function takeAsPreviousRelease(site: Site): Promise<void> {
  const { archive, head = assert.fail() } = await archived(site)
  const id = 'ab'.repeat(8)
  return takeOver(
    {
      archive,
      id,
      role: { type: 'replacement' },
      catchUp: async () => {},
      onRecord: async () => {},
      onWait() {},
      prepare: async () => ({}),
    },
    head,
  )
}

test('a raise is followed by one new image, also if the server stops at once', async () => {
  for (const stops of [false, true])
    await onSite(UPGRADED, async (site) => {
      const { machine, client } = await beginStore(site)
      assert.equal(await levelOfNewestImage(site), FLOOR_LEVEL)
      const before = (await archived(site)).images.length
      await client.maintenance.finishUpgrade()
      await (stops ? site.stop(machine) : site.simulation.sleep(60_000))
      assert.equal(await levelOfNewestImage(site), MAX_SUPPORTED_LEVEL)
      assert.equal((await archived(site)).images.length, before + 1)
      assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'paid')
    })
})

test('the previous release gets the archive until the upgrade is finished', async () =>
  onSite(UPGRADED, async (site) => {
    await beginStore(site)
    await takeAsPreviousRelease(site)
  }))

test('afterwards only this release does, even while the new image is missing', async () =>
  onSite(UPGRADED, async (site) => {
    const { client } = await beginStore(site)
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/images/') ? 120_000 : undefined)
    await client.maintenance.finishUpgrade()
    await assert.rejects(takeAsPreviousRelease(site), { code: 'data-in-use' })
    assert.equal(await levelOfNewestImage(site), FLOOR_LEVEL)
    await client.put('order', 'packed')
    site.bucket.intercept = undefined
    await site.simulation.sleep(120_000)
    const next = site.addMachine()
    await site.start(next)
    assert.equal(await textOf(site.connect(next), 'order'), 'packed')
  }))
