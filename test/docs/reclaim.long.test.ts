/** `skein reclaim` discards a space's history only if that lets it accept writes again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { enableUsers, securedClusters } from './runbooks.testkit.ts'

const VALUE = 'x'.repeat(50_000)

test('a space that would stay full keeps its history', { skip: missing('openssl') }, async (t) => {
  const autoCompaction = { mode: 'periodic', retentionMs: 86_400_000 } as const
  const { client, run } = await securedClusters(t)(1, { quotaBytes: 4_000_000, autoCompaction })
  await enableUsers(client)
  // The size of a single space is that of the database, and with a second one each is measured by itself.
  for (const name of ['default', 'orders']) {
    if (name !== 'default') await client.spaces.create(name)
    const space = name === 'default' ? client : client.space(name)
    const { revision } = await space.put('setting', 'old')
    await space.put('setting', 'new')
    const fill = async (): Promise<void> => {
      for (let i = 0; i < 400; i++) await space.put(`fill/${i}`, VALUE)
    }
    await assert.rejects(fill, { code: 'quota-exceeded' })
    assert.match(await run(['reclaim'], 1), /would be free, so its history and any alarm stay/)
    await space.range({ key: 'setting', revision })
    await space.deleteRange({ prefix: 'fill/' })
    assert.match(await run(['reclaim']), /is reclaimed/)
    await space.put('more', VALUE)
  }
})
