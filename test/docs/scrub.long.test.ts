/** `skein bucket scrub` on real files, with TLS and users. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { enableUsers, securedClusters } from './runbooks.testkit.ts'

test('bucket scrub says how much it compared', { skip: missing('openssl') }, async (t) => {
  const { client, run } = await securedClusters(t)(1, {})
  await enableUsers(client)
  assert.match(await run(['bucket', 'scrub']), /nothing was compared/)
  await client.buckets.create('photos')
  assert.match(await run(['bucket', 'scrub']), /compared 0 blobs/)
  await client.bucket('photos').put('large', new Uint8Array(2 ** 20))
  assert.match(await run(['bucket', 'scrub']), /compared 1 blob \(1.*\) with the checksums: no damage/)
})
