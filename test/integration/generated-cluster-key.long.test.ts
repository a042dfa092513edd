/** Tests the generated cluster key of a single server: secrets derived from it stay valid across restarts. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openEdge } from '../../src/edge.ts'
import { Skein, type EmbeddedServer, type SingleServerOptions } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { until } from '../support/cluster.testkit.ts'
import { s3Client } from '../support/s3.testkit.ts'

type Rig = {
  readonly directory: string
  readonly ports: readonly number[]
  readonly start: (
    options?: Partial<SingleServerOptions>,
    onWarning?: (text: string) => void,
  ) => Promise<EmbeddedServer>
}

async function withDirectory(body: (rig: Rig) => Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-kept-key-'))
  const ports = await freePorts(2)
  const started: EmbeddedServer[] = []
  const start: Rig['start'] = async (options, onWarning) => {
    const given = { dataDirectory: join(directory, 'S1'), listen: `127.0.0.1:${ports[0]}`, thread: false, ...options }
    const server = await Skein.start(given, (event) => event.type === 'warning' && onWarning?.(event.message))
    started.push(server)
    return server
  }
  try {
    await body({ directory, ports, start })
  } finally {
    await Promise.all(started.map((server) => server.stop()))
    rmSync(directory, { recursive: true, force: true })
  }
}

test('access keys, devices’ tokens and the data outlive a restart of a server that was given no key', () =>
  withDirectory(async ({ directory, start }) => {
    const first = await start()
    await first.client.buckets.create('photos')
    const accessKey = await first.client.accessKeys.create()
    const s3 = s3Client(first.address, accessKey)
    assert.equal((await s3('PUT', '/photos/a', { body: 'hello' })).status, 200)
    const path = join(directory, 'S1', 'cluster-key')
    const key = readFileSync(path, 'utf8')
    assert.match(key, /^[0-9a-f]{64}\n$/)
    assert.equal(statSync(path).mode & 0o777, 0o600)
    const backup: Uint8Array[] = []
    for await (const { bytes } of first.client.maintenance.snapshot()) backup.push(bytes)
    const saved = Buffer.concat(backup)
    assert.ok(saved.length > 0)
    assert.ok(!saved.includes(key.trim()) && !saved.includes(Buffer.from(key.trim(), 'hex')))
    await first.client.spaces.create('notes', { kind: 'available' })
    const token = await first.client
      .space('notes', { kind: 'available' })
      .deviceToken({ person: 'ann', write: ['ann/'] })
    await first.stop()

    const again = await start()
    assert.equal((await s3('GET', '/photos/a')).body, 'hello')
    assert.equal(readFileSync(path, 'utf8'), key)
    const url = `http://${again.address}/skein/notes`
    const kept = { keep: ['ann/'], directory: join(directory, 'phone') }
    const phone = await openEdge({ url, person: 'ann', token: async () => token, ...kept })
    try {
      await phone.register('ann/title').put('Oslo').sent
    } finally {
      await phone.close()
    }
  }))

test('a server that joins later is given the kept key, and the first one needs no other from then on', () =>
  withDirectory(async ({ directory, ports, start }) => {
    const first = await start()
    const clusterKey = Buffer.from(readFileSync(join(directory, 'S1', 'cluster-key'), 'utf8').trim(), 'hex')
    const second = `127.0.0.1:${ports[1]}`
    const joined = { name: 'S2', dataDirectory: join(directory, 'S2'), listen: second, join: [first.address] }
    await assert.rejects(start(joined), { code: 'invalid-request', message: /needs the option clusterKey/ })
    const other = await start({ ...joined, clusterKey })
    await until(() => !other.status().isLearner)
    // A server that was given its key does not store it.
    assert.ok(!readdirSync(join(directory, 'S2')).includes('cluster-key'))
    await first.client.put('key', 'value')
    await first.stop()

    const again = await start({ name: 'S1', join: [second] } as Partial<SingleServerOptions>)
    await until(() => again.status().leader !== undefined)
    await again.client.put('key', 'again')
    await again.stop()

    rmSync(join(directory, 'S1', 'cluster-key'))
    await assert.rejects(start(), { code: 'invalid-request', message: /needs the option clusterKey/ })
    assert.ok(!readdirSync(join(directory, 'S1')).includes('cluster-key'))
  }))

test('a given key takes precedence over a stored one, which is not silently lost', () =>
  withDirectory(async ({ directory, start }) => {
    await (await start()).stop()
    const path = join(directory, 'S1', 'cluster-key')
    const kept = readFileSync(path, 'utf8')
    const warnings: string[] = []
    const tell = (text: string): void => void warnings.push(text)
    await (await start({ clusterKey: Buffer.from(kept.trim(), 'hex') }, tell)).stop()
    assert.deepEqual(warnings, [])
    await (await start({ clusterKey: new Uint8Array(32).fill(7) }, tell)).stop()
    assert.equal(warnings.length, 1)
    assert.match(
      warnings[0] ?? '',
      /cluster-key has another cluster key than the configured one, which takes precedence/,
    )
    assert.equal(readFileSync(path, 'utf8'), kept)

    writeFileSync(path, 'torn')
    await assert.rejects(start(), { code: 'identity-damaged', message: /64 hex digits/ })
    assert.equal(readFileSync(path, 'utf8'), 'torn')
  }))
