import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, ok, utf8 } from '../../platform/base/index.ts'
import { sendWithRetries } from './s3-retries.ts'

/** Outcome of each attempt; the last one repeats. */
type Fate = number | 'lost' | 'unreachable'

async function endOf(method: 'GET' | 'PUT', fates: Fate[]): Promise<unknown> {
  const dial = (_address: string, _options: object, opened: Function): void => {
    const fate = fates.length > 1 ? fates.shift() : fates[0]
    if (fate === 'unreachable') return opened(err(failure('unreachable', 'nothing listens there')))
    const { onData, onClose } = opened(ok({ write() {} }))
    if (fate !== 'lost') onData(utf8(`HTTP/1.1 ${fate} Whatever\r\ncontent-length: 0\r\n\r\n`))
    return onClose()
  }
  const world = { network: { dial }, clock: { wallMs: () => 0, setTimer: () => ({ cancel() {} }) } }
  const stage = { cluster: { endpoints: ['S1:1'] }, simulation: { process: () => ({ world }) } }
  const asker = { id: 'client-1', integer: () => 0, sleep: async () => undefined }
  return sendWithRetries({ stage: stage as never, signer: { id: 'a', secret: 'b' } }, asker, {
    method,
    path: 'a',
  }).then(
    ({ status }) => status,
    (error) => error.code,
  )
}

test('a 403 is not final if an earlier attempt may have taken effect', async () => {
  // Regression: seed 533000 of `objects`.
  assert.equal(await endOf('PUT', ['lost', 'unreachable', 403, 200]), 200)
  assert.equal(await endOf('PUT', [503, 403]), 'outcome-unknown')
  assert.equal(await endOf('PUT', ['unreachable', 403]), 403)
  assert.equal(await endOf('PUT', ['lost', 412]), 412)
  assert.equal(await endOf('GET', ['lost', 403]), 403)
})
