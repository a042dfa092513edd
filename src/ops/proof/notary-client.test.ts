/** Tests the notary's client behind a proxy that answers in its place. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyText, noteKey, openNotary } from './index.ts'

test('a proxy’s response is no verdict on a change or on the notary', async (t) => {
  const notary = openNotary({ url: 'http://127.0.0.1', key: keyText(noteKey('notary', new Uint8Array(32))) })
  let response = new Response()
  t.mock.method(globalThis, 'fetch', async () => response)
  const prove = async (status: number, body: string): Promise<string> => {
    response = new Response(body, { status })
    return notary.prove({ key: 'a', value: 'b', revision: 2 })
  }
  for (const status of [200, 404, 409, 502])
    for (const body of ['', '{}', '<html></html>', 'Cannot GET /proof?revision=2', 'c2sp.org/tlog-proof@v1\nind'])
      await assert.rejects(prove(status, body), { code: 'protocol-error' })
  await assert.rejects(prove(404, 'at revision 2 the space had no change\n'), { code: 'not-found' })
})
