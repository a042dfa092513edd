/** A carrier of bundles is not trusted, so a file may be larger than its listing said. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { withTemporaryDirectory } from '../index.ts'
import { openDirectory } from './directory-target.ts'
import { s3Sender } from './s3-sender.ts'

const { signal } = new AbortController()

test('a file is read only up to the limit', () =>
  withTemporaryDirectory('skein-limit-', async (root) => {
    const target = openDirectory(root, undefined, { maxFileBytes: 100 })
    const limit = { check() {}, signal }
    for (const size of [100, 101]) writeFileSync(join(root, String(size)), Buffer.alloc(size))
    assert.equal((await target.get('100', limit))?.length, 100)
    await assert.rejects(target.get('101', limit), { code: 'request-too-large' })
  }))

test('an endless S3 response is aborted at the limit', async (t) => {
  const server = createServer((_request, response) => {
    const write = (): boolean => response.write(Buffer.alloc(1_048_576))
    response.on('drain', write)
    write()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const send = s3Sender(new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`), undefined, 3_000_000)
  const request = { method: 'GET', path: '/bucket/key', fields: new Map(), body: new Uint8Array(0) } as const
  await assert.rejects(send(request, signal), { code: 'request-too-large' })
})
