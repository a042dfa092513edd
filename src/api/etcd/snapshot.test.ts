/** Tests which clients get a snapshot in etcd's format, and which in Skein's. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gatewayRoute } from './gateway.ts'
import { createSnapshotService } from './snapshot.ts'

/** Returns the chosen snapshot format, or the error message. */
function formatFor(metadata: Readonly<Record<string, string>>): string {
  let response = ''
  const requests = {
    storage: () => ({ inUseBytes: 1 }),
    backup: (format: string) => (response = format),
  }
  const { handler } = createSnapshotService({} as never, requests as never, new Set())
  const call = { metadata: new Map(Object.entries(metadata)), finish: ({ message = '' }) => (response = message) }
  handler(call as never).onMessage(new Uint8Array())
  return response
}

test("etcd's clients get etcd's format, and Skein's get what they ask for", () => {
  const etcdctl = { 'user-agent': 'grpc-go/1.26.0' }
  assert.equal(formatFor(etcdctl), 'etcd')
  assert.equal(formatFor({}), 'skein', 'clients of the first releases, which take no other')
  assert.equal(formatFor({ 'skein-backup': 'skein', 'user-agent': 'a proxy' }), 'skein')
  assert.equal(formatFor({ 'skein-backup': 'etcd' }), 'etcd')
})

test('the JSON gateway gets what etcd’s gRPC clients get', () => {
  const metadata = Object.fromEntries(gatewayRoute('/v3/maintenance/snapshot')?.metadata ?? [])
  assert.equal(formatFor(metadata), 'etcd')
})
