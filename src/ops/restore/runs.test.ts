/** Restores of jobs with durable steps. */
import assert from 'node:assert/strict'
import { Shop } from '../../client/queue/steps/orders.testkit.ts'
import { restoreOneSpace } from './index.ts'
import { operatorTest } from './operator.testkit.ts'

operatorTest('a restore by value lets a run resume only after all other keys', async ({ it, client, save, open }) => {
  const shop = new Shop(client, it.simulation)
  await shop.begin('a', { pause: 'map' })
  await client.put('stock', '1')
  const restore = await open(await save())
  await client.deleteRange({ prefix: '' })
  await restoreOneSpace(restore, 'default')
  const writtenAt = async (prefix: string): Promise<number> =>
    (await client.range({ prefix })).kvs[0]?.createRevision ?? Number.NaN
  for (const prefix of ['shop/orders/steps/', 'shop/parts/results/', 'stock'])
    assert.ok((await writtenAt(prefix)) < (await writtenAt('shop/orders/workflows/')), prefix)
  assert.deepEqual([await shop.resume(), await shop.stored()], [['made,made', 'after0'], []])
})
