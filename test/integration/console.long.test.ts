/** Uses servers as the page in a browser does: Skein's client over WebSockets, and the files of the page. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { connectClient } from '../../src/client/index.ts'
import { throughWebSockets } from '../../src/api/listener/websocket-client.testkit.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'

const world = () =>
  openNodeWorld({
    onFail(violation) {
      throw violation
    },
  })

describe('a client over a WebSocket', () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await startCluster(3)
  })
  after(async () => cluster?.close())

  test('puts, reads and watches', async () => {
    const client = connectClient(throughWebSockets(world()), { endpoints: cluster.endpoints })
    await client.put('key', 'x'.repeat(100_000))
    const entry = await client.get('key')
    assert.equal(entry?.value.length, 100_000)
    client.close()
  })
})
