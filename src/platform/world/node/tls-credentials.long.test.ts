/**
 * Certificates are renewed while a server runs. These tests check which certificate new connections get, and what is
 * logged.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { copyFileSync, mkdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import tls from 'node:tls'
import { createTestCa, type Pair } from '../../../../test/support/certificates.testkit.ts'
import { missing } from '../../../../test/compatibility/etcd/etcd.testkit.ts'
import type { Result } from '../../base/index.ts'
import { parseAddress, type Connection, type Diagnostics, type Listener, type TlsOptions } from '../index.ts'
import { type NodeWorld, openNodeWorld } from './index.ts'

const needs = { skip: missing('openssl') }
const WITHIN_MS = 60_000
const DEAF = { onData() {}, onDrain() {}, onClose() {} }

type Told = { readonly event: string; readonly reason: string }

function openWorld(t: TestContext): { readonly world: NodeWorld; readonly told: readonly Told[] } {
  const told: Told[] = []
  const diagnostics: Diagnostics = {
    log: (_level, event, fields) => void told.push({ event, reason: String(fields?.['reason']) }),
    enabled: () => true,
  }
  const world = openNodeWorld({ diagnostics, onFail: assert.ifError })
  t.after(() => world.stop())
  return { world, told }
}

function listen(
  world: NodeWorld,
  options: TlsOptions,
  accept: (connection: Connection) => void = () => {},
): Promise<Result<Listener>> {
  return new Promise((resolve) => {
    const accepted = (connection: Connection): typeof DEAF => {
      accept(connection)
      return DEAF
    }
    world.network.listen('127.0.0.1:0', { tls: options }, accepted, resolve)
  })
}

/** Returns the common name of the certificate that a new connection gets. */
function servedAt(address: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = tls.connect({ ...parseAddress(address), rejectUnauthorized: false }, () => {
      const { CN } = socket.getPeerCertificate().subject
      // The connection is closed properly, or the listener would log an interrupted handshake.
      socket.end().resume()
      socket.on('close', () => resolve(String(CN)))
    })
    socket.on('error', reject)
  })
}

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = Date.now() + WITHIN_MS
  while (!(await holds())) {
    if (Date.now() > endMs) throw new Error(`not within ${WITHIN_MS} ms: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}

const filesOf = ({ cert, key }: Pair): TlsOptions => ({ files: { cert, key } })

test('new connections get a renewed certificate, but never a half-written one', needs, async (t) => {
  const testCa = createTestCa(t)
  const [used, second] = [testCa.issue('first'), testCa.issue('second')]
  const { world, told } = openWorld(t)
  const listening = await listen(world, filesOf(used))
  assert.ok(listening.ok)
  const { address, validities } = listening.value
  assert.equal(await servedAt(address), 'first')
  const [before] = validities?.() ?? []

  renameSync(second.cert, used.cert)
  await until('the log tells of the pair that does not match', () =>
    told.some(({ event, reason }) => event === 'tls-files-not-usable' && /the key is not the private key/.test(reason)),
  )
  assert.equal(await servedAt(address), 'first')

  renameSync(second.key, used.key)
  await until('the new certificate', async () => (await servedAt(address)) === 'second')
  assert.ok(told.some(({ event }) => event === 'tls-files-renewed'))
  const [after] = validities?.() ?? []
  assert.ok(before !== undefined && after !== undefined && after.fromMs >= before.fromMs)
  assert.equal(told.filter(({ event }) => event === 'tls-files-not-usable').length, 1, 'told once, not every second')
})

test('a directory that is exchanged by a symbolic link, as Kubernetes does it', needs, async (t) => {
  const testCa = createTestCa(t)
  const volume = join(testCa.directory, 'volume')
  const show = (generation: string): void => {
    const { cert, key } = testCa.issue(generation)
    mkdirSync(join(volume, generation), { recursive: true })
    copyFileSync(cert, join(volume, generation, 'tls.crt'))
    copyFileSync(key, join(volume, generation, 'tls.key'))
    symlinkSync(generation, join(volume, 'next'))
    renameSync(join(volume, 'next'), join(volume, 'data'))
  }
  show('one')
  for (const name of ['tls.crt', 'tls.key']) symlinkSync(join('data', name), join(volume, name))
  const { world, told } = openWorld(t)
  const listening = await listen(world, filesOf({ cert: join(volume, 'tls.crt'), key: join(volume, 'tls.key') }))
  assert.ok(listening.ok)
  assert.equal(await servedAt(listening.value.address), 'one')
  show('two')
  await until('the new generation', async () => (await servedAt(listening.value.address)) === 'two')
  assert.deepEqual(
    told.map(({ event }) => event),
    ['tls-files-renewed'],
  )
})

test('a dialler presents its current certificate and trusts the new CA', needs, async (t) => {
  const [old, next] = [createTestCa(t, 'old'), createTestCa(t, 'next')]
  const { world } = openWorld(t)
  const seen: (string | undefined)[] = []
  const own = old.issue('dialler')
  const options: TlsOptions = { files: { ...own, ca: old.ca } }
  const dialTo = async (testCa: typeof old): Promise<void> => {
    const server: TlsOptions = { files: { ...testCa.issue('server'), ca: testCa.ca }, requestClientCert: true }
    const listening = await listen(world, server, ({ tlsIdentity }) => void seen.push(tlsIdentity?.commonName))
    assert.ok(listening.ok)
    const { address } = listening.value
    const dialled = await new Promise<Result<Connection>>((resolve) => {
      world.network.dial(address, { tls: options, timeoutMs: WITHIN_MS }, (result) => {
        resolve(result)
        return DEAF
      })
    })
    assert.ok(dialled.ok, dialled.ok ? '' : dialled.error.message)
    await until('the listener has heard of it', () => seen.length > 0)
  }
  await dialTo(old)
  assert.deepEqual(seen.splice(0), ['dialler'])
  const renewed = next.issue('renewed')
  copyFileSync(renewed.cert, own.cert)
  copyFileSync(renewed.key, own.key)
  copyFileSync(next.ca, old.ca)
  await dialTo(next)
  assert.deepEqual(seen, ['renewed'])
})

test('files missing at startup are reported by name', needs, async (t) => {
  const { world } = openWorld(t)
  const listening = await listen(world, { files: { cert: '/nowhere/cert.pem', key: '/nowhere/key.pem' } })
  assert.ok(!listening.ok)
  assert.match(listening.error.message, /\/nowhere\/cert\.pem cannot be read \(ENOENT\)/)
})

test('certificates and keys may be bytes or lists, and anything else is refused by name', needs, async (t) => {
  const [testCa, other] = [createTestCa(t), createTestCa(t, 'other')]
  const { cert, key } = testCa.issue('server')
  const { world } = openWorld(t)
  const listening = await listen(world, { cert: readFileSync(cert), key: new Uint8Array(readFileSync(key)) })
  assert.ok(listening.ok)
  const problemWith = (ca: unknown): Promise<string> =>
    new Promise((resolve) => {
      world.network.dial(listening.value.address, { tls: { ca } as TlsOptions, timeoutMs: WITHIN_MS }, (dialled) => {
        resolve(dialled.ok ? '' : dialled.error.message)
        return DEAF
      })
    })
  const pem = readFileSync(testCa.ca)
  for (const ca of [pem, new X509Certificate(pem).raw, [readFileSync(other.ca, 'utf8'), pem]])
    assert.equal(await problemWith(ca), '')
  assert.notEqual(await problemWith(readFileSync(other.ca)), '')
  for (const ca of [Buffer.alloc(0), [], 7, {}]) assert.match(await problemWith(ca), /tls\.ca has no certificate/)
})
