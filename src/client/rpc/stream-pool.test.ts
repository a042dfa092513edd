/** How streams are spread over connections. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerConnection } from './connection.ts'
import type { StreamServers } from './failover-stream.ts'
import { createStreamPool } from './stream-pool.ts'

test('a hundred streams share a connection, which closes when the last is released', () => {
  const open = new Set<ServerConnection>()
  const streamPool = createStreamPool({} as StreamServers, () => {
    const connection: Partial<ServerConnection> = { close: () => void open.delete(connection as ServerConnection) }
    open.add(connection as ServerConnection)
    return [connection as ServerConnection]
  })
  const taken = Array.from({ length: 250 }, () => streamPool.take())
  assert.deepEqual([new Set(taken.map(({ servers }) => servers.connections[0])).size, open.size], [3, 3])
  for (const { release } of taken.slice(0, 100)) release()
  assert.equal(open.size, 2)
  for (const { release } of taken.slice(100, 120)) release()
  assert.ok(open.has(streamPool.take().servers.connections[0] as ServerConnection))
  for (const { release } of taken.slice(120)) release()
  // One connection is kept for the next stream.
  assert.equal(open.size, 1)
  streamPool.close()
  assert.equal(open.size, 0)
})
