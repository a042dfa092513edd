/** Tests the library in applications and test runners that load it with `require`. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import * as skein from 'skein'
import * as lab from 'skein/lab'
import * as edge from '../../src/edge-web.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { repository } from '../architecture/sources.ts'

/** From inside the package, Node.js finds it by its own name. */
const require = createRequire(join(repository(), 'package.json'))

test('require gives the very same modules as import, so that errors are of one class', () => {
  assert.equal((require('skein') as typeof skein).SkeinError, skein.SkeinError)
  assert.equal(typeof (require('skein/bullmq') as Record<string, unknown>)['createSkeinBackend'], 'function')
  assert.equal((require('skein/lab') as typeof lab).lab, lab.lab)
})

test('instanceof holds between the CommonJS build and the ES modules, and still tells subclasses apart', () => {
  const commonJs = require('./dist/src/index.cjs') as typeof skein
  const failure = { code: 'cancelled', message: 'cancelled', retryable: false, hint: '' } as const
  class Special extends skein.SkeinError {}
  assert.ok(new commonJs.SkeinError(failure) instanceof skein.SkeinError)
  assert.ok(new Special(failure) instanceof commonJs.SkeinError)
  assert.ok(new Special(failure) instanceof Special)
  assert.ok(!(new skein.SkeinError(failure) instanceof Special))
  const others: unknown[] = [null, 'text', failure, Object.assign(new Error(), new skein.SkeinError(failure))]
  for (const other of others) assert.ok(!(other instanceof skein.SkeinError))
})

test('the CommonJS build has the same exports', () => {
  assert.deepEqual(Object.keys(require('./dist/src/index.cjs') as object).sort(), Object.keys(skein).sort())
  assert.deepEqual(Object.keys(require('./dist/src/lab.cjs') as object).sort(), Object.keys(lab).sort())
  assert.deepEqual(Object.keys(require('./dist/src/edge-web.cjs') as object).sort(), Object.keys(edge).sort())
})

test('the CommonJS build runs a server in its own thread, and a client in a simulation', async () => {
  const { Skein } = require('./dist/src/index.cjs') as typeof skein
  const copy = require('./dist/src/lab.cjs') as typeof lab
  const directory = mkdtempSync(join(tmpdir(), 'skein-commonjs-'))
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const server = await Skein.start({
    name: 'S1',
    cluster: [{ name: 'S1', address }],
    listen: address,
    dataDirectory: directory,
    thread: true,
    clusterKey: new Uint8Array(32).fill(3),
  })
  try {
    assert.equal((await server.client.put('key', 'value')).revision, 2)
  } finally {
    await server.stop()
    rmSync(directory, { recursive: true, force: true })
  }
  await copy.lab.simulate(
    async (world) => {
      const { endpoints } = await world.cluster(1)
      const client = Skein.connect({ endpoints })
      const began = Date.now()
      await client.lock('held', { ttlSeconds: 600 })
      await assert.rejects(client.lock('held', { timeoutMs: 60_000 }), { code: 'timed-out' })
      assert.ok(Date.now() - began >= 60_000)
    },
    { seeds: 1 },
  )
})
