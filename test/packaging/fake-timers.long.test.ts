/**
 * Tests applications whose own tests fake timers, to set the date or to skip waits. They must still be able to connect.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Skein } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'

test('a call connects under fake timers, and its timeout still applies', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-fake-timers-'))
  const [address, silent] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string]
  const server = await Skein.start({
    name: 'S1',
    cluster: [{ name: 'S1', address }],
    listen: address,
    dataDirectory: directory,
    clusterKey: new Uint8Array(32).fill(3),
    engine: 'memory',
  })
  const client = Skein.connect({ endpoints: [address] })
  const nobody = Skein.connect({ endpoints: [silent] })
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'], now: 0 })
  try {
    await client.put('key', 'value')
    assert.equal((await client.get('key'))?.version, 1)
    await assert.rejects(nobody.lock('nobody', { timeoutMs: 20_000 }), { code: 'unreachable' })
    await using lock = await client.lock('held')
    await assert.rejects(client.lock('held', { timeoutMs: 100 }), { code: 'timed-out' })
    assert.equal(lock.signal.aborted, false)
  } finally {
    t.mock.timers.reset()
    client.close()
    nobody.close()
    await server.stop()
    rmSync(directory, { recursive: true, force: true })
  }
})
