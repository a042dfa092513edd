import assert from 'node:assert/strict'
import { z } from 'zod'
import { codecs } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('no number of another writer is rounded in silence', async ({ clients: [ann] }) => {
  const raw = ann.with({ codec: codecs.text })
  const views = [ann.with<object>({}), ann.with({ codec: codecs.json<object>(z.object({ paid: z.boolean() })) })]
  await raw.put('id', '-9007199254740993')
  await assert.rejects(async () => (await views[0]?.get('id'))?.value, { code: 'codec-failed' })
  for (const orders of views) {
    const changes = [
      async () => orders.update('order', (order) => ({ ...order, paid: true })),
      async () =>
        ann.transact(async (tx) => tx.do(orders.op.put('order', { ...(await tx.get(orders, 'order')), paid: true }))),
    ]
    for (const change of changes) {
      for (const number of [
        '1234567890123456789',
        '-9007199254740993',
        '9223372036854775808',
        '9999999999999999.9',
        '1234567.123456789012345678',
      ]) {
        await raw.put('order', `{"n":[${number}],"paid":false}`)
        await assert.rejects(change(), { code: 'codec-failed', message: /would round/ }, number)
      }
      for (const number of [
        '9007199254740992',
        '1234567890123456800',
        '0.10000000000000001',
        '"a\\"1234567890123456789"',
      ]) {
        await raw.put('order', `{"n":[${number}],"paid":false}`)
        await change()
        assert.deepEqual(JSON.parse((await raw.get('order'))?.value ?? ''), { n: [JSON.parse(number)], paid: true })
      }
    }
  }
})
