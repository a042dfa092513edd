/** Checks that a closed connection ends, whatever the other side does. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import type { Connection } from '../index.ts'
import { freePorts, openNodeWorld } from './index.ts'

/** More than the kernel takes for a connection. */
const BYTES = 64 * 1024 * 1024

test('a closed connection whose client reads nothing ends after some minutes', { timeout: 300_000 }, async (t) => {
  const world = openNodeWorld({ onFail: assert.fail })
  t.after(() => world.stop())
  const [port = 0] = await freePorts(1)
  const ended = new Promise<number>((resolve) => {
    const accepted = (connection: Connection) => {
      const closedMs = performance.now()
      connection.write(new Uint8Array(BYTES))
      connection.close()
      return { onData() {}, onDrain() {}, onClose: () => resolve(performance.now() - closedMs) }
    }
    world.network.listen(`127.0.0.1:${port}`, {}, accepted, (listening) => assert.ok(listening.ok))
  })
  const client = connect(port, '127.0.0.1')
  client.on('error', () => undefined)
  t.after(() => client.destroy())
  client.pause()
  const tookMs = await ended
  assert.ok(tookMs > 55_000, `it had only ${tookMs} ms`)
})
