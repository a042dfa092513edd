/** Tests that an invalid deletion range deletes nothing. */
import assert from 'node:assert/strict'
import { codecs } from '../base/codec.ts'
import { clusterTest } from '../simulated.testkit.ts'

const REJECTED = { code: 'invalid-request' }

clusterTest(
  'a range with a misspelt, undefined or unsupported condition is rejected',
  async ({ clients: [client] }) => {
    const view = client.with({ codec: codecs.bytes })
    for (const key of ['a', 'b']) await client.put(key, '')
    const mistakes = [
      'a',
      ['a'],
      { prefx: 'a' },
      { key: 'a' },
      { prefix: undefined },
      { from: 'a', until: 'b' },
      { prefix: '', limit: 1 },
      { from: 'a', to: '' },
      { to: '\0' },
    ]
    for (const range of mistakes) {
      await assert.rejects(view.deleteRange(range as never), REJECTED, JSON.stringify(range))
      assert.throws(() => view.op.deleteRange(range as never), REJECTED, JSON.stringify(range))
    }
    await assert.rejects(client.deleteRange({ prefix: '', limit: 1 } as never), REJECTED)
    assert.equal(await view.deleteRange({ from: 'b', to: undefined } as never), 1)
    assert.equal(await view.deleteRange({}), 1)
  },
)

clusterTest('a prefix in a Buffer selects the same keys every time', async ({ clients: [client] }) => {
  for (const key of ['a1', 'b1', 'c1']) await client.put(key, '')
  const view = client.with({ codec: codecs.bytes, prefix: Buffer.from('a') })
  assert.deepEqual([await view.deleteRange({}), await view.deleteRange({ prefix: '1' })], [1, 0])
  assert.equal((await client.deleteRange({ prefix: Buffer.from('b') })).deleted, 1)
  assert.equal((await client.range({ prefix: '' })).count, 1)
})
