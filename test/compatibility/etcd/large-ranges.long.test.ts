/** Ranges above 64 MiB from real servers, read by grpc-js and through the JSON gateway. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { Client, credentials, Metadata } from '@grpc/grpc-js'
import { Skein } from '../../../src/index.ts'
import { concatBytes, text, utf8 } from '../../../src/platform/base/index.ts'
import type { RangeRequest } from '../../../src/protocol/etcd/index.ts'
import {
  RANGE_RESPONSE,
  RANGE_STREAM_RESPONSE,
  RANGE_REQUEST,
  RANGE_DEFAULTS,
  RANGE_STREAM_PATH,
  SORT_ORDER,
} from '../../../src/protocol/etcd/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'

const KEYS = 70
const VALUE_BYTES = 1_000_000
const ALL: RangeRequest = { ...RANGE_DEFAULTS, key: utf8('k'), rangeEnd: utf8('l') }
const EXPECTED = Array.from({ length: KEYS }, (_, i) => `k${10 + i}`)
const valueOf = (i: number): Buffer => Buffer.alloc(VALUE_BYTES, i)

/** Calls a method whose response may be a stream, and returns its messages. */
async function call(
  address: string,
  path: string,
  request: RangeRequest,
  maxBytes: number,
  space = 'orders',
): Promise<Buffer[]> {
  const client = new Client(address, credentials.createInsecure(), { 'grpc.max_receive_message_length': maxBytes })
  const metadata = new Metadata()
  metadata.set('skein-space', space)
  const same = (bytes: Buffer): Buffer => bytes
  try {
    const stream = client.makeServerStreamRequest(
      path,
      same,
      same,
      Buffer.from(RANGE_REQUEST.encode(request)),
      metadata,
    )
    return (await stream.toArray()) as Buffer[]
  } finally {
    client.close()
  }
}

function assertWhole(parts: readonly Uint8Array[]): void {
  const response = RANGE_RESPONSE.decode(concatBytes(parts))
  assert.ok(response.ok)
  const { kvs, count, header } = response.value
  assert.deepEqual([kvs.map(({ key }) => text(key)), count, header?.revision], [EXPECTED, KEYS, KEYS + 1])
  assert.ok(kvs.every(({ value }, i) => valueOf(i).equals(value)))
}

describe('70 MB in one range, at a leader, a follower and a server without a replica', () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await startCluster(3)
    await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
    await client.spaces.create('orders', { replicas: 2 })
    for (const [i, key] of EXPECTED.entries()) await client.space('orders').put(key, valueOf(i))
  })
  after(() => cluster?.close())

  test('Range', async () => {
    for (const address of cluster.endpoints) assertWhole(await call(address, '/etcdserverpb.KV/Range', ALL, -1))
  })

  test("RangeStream, within gRPC's default message size", async () => {
    for (const address of cluster.endpoints) {
      const messages = await call(address, RANGE_STREAM_PATH, ALL, 4 * 1024 * 1024)
      assertWhole(
        messages.map(RANGE_STREAM_RESPONSE.decode).flatMap((one) => (one.ok ? [one.value.rangeResponse] : [])),
      )
    }
  })

  test('the JSON gateway', async () => {
    for (const address of cluster.endpoints) {
      const response = await fetch(`http://${address}/v3/kv/range`, {
        method: 'POST',
        headers: { 'grpc-metadata-skein-space': 'orders' },
        body: JSON.stringify({ key: btoa('k'), range_end: btoa('l') }),
      })
      const { kvs, count } = (await response.json()) as { kvs: { key: string; value: string }[]; count: string }
      assert.deepEqual([kvs.map(({ key }) => atob(key)), count], [EXPECTED, String(KEYS)])
      assert.ok(kvs.every(({ value }, i) => value === valueOf(i).toString('base64')))
    }
  })

  test("a sorted range and Skein's own `range` keep their limit, and `scan` paginates", async () => {
    for (const address of cluster.endpoints) {
      const sorted = call(address, '/etcdserverpb.KV/Range', { ...ALL, sortOrder: SORT_ORDER.descend }, -1)
      await assert.rejects(sorted, { details: 'etcdserver: request is too large' })
      await using client = Skein.connect({ endpoints: [address], timeoutMs: 60_000 })
      const orders = client.space('orders')
      await assert.rejects(orders.range({ key: ALL.key, rangeEnd: ALL.rangeEnd }), { code: 'request-too-large' })
      let scanned = 0
      for await (const _entry of orders.scan({ prefix: 'k' })) scanned++
      assert.equal(scanned, KEYS)
    }
  })
})

test('70 MB of the space default in one range, through a data server', async () => {
  const cluster = await startCluster(2, { voterCount: 1 })
  try {
    const [, address = ''] = cluster.endpoints
    assert.equal(cluster.servers[1]?.running.status().role, 'data')
    await using client = Skein.connect({ endpoints: [address], timeoutMs: 60_000 })
    for (const [i, key] of EXPECTED.entries()) await client.put(key, valueOf(i))
    assertWhole(await call(address, '/etcdserverpb.KV/Range', ALL, -1, 'default'))
    const messages = await call(address, RANGE_STREAM_PATH, ALL, 4 * 1024 * 1024, 'default')
    assertWhole(messages.map(RANGE_STREAM_RESPONSE.decode).flatMap((one) => (one.ok ? [one.value.rangeResponse] : [])))
  } finally {
    await cluster.close()
  }
})
