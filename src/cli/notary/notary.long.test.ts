/** Tests `skein notary` against a real server, and verifies its proofs with a third-party library. */
import assert from 'node:assert/strict'
import { createPublicKey } from 'node:crypto'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import type { Client } from '../../client/index.ts'
import { Skein } from '../../client.ts'
import { openNotary, readKey, verifyProof } from '../../ops/proof/index.ts'
import { skein, startSkein, temporaryDirectory, untilTrue, type Running } from '../cli.testkit.ts'

const require = createRequire(import.meta.url)

describe('skein notary', () => {
  let cluster: TestCluster
  let client: Client
  const temporary = temporaryDirectory()
  const directory = temporary.path
  let at: readonly string[]
  before(async () => {
    cluster = await startCluster(1)
    client = Skein.connect({ endpoints: cluster.endpoints })
    at = ['--dir', join(directory, 'tree'), '--endpoints', cluster.endpoints.join(',')]
  })
  after(async () => {
    await temporary.remove()
    client?.close()
    await cluster?.close()
  })
  const start = async (extra: readonly string[] = []): Promise<{ running: Running; url: string; key: string }> => {
    const running = startSkein(['notary', 'run', '--json', '--listen', '127.0.0.1:0', ...at, ...extra])
    const { url, key } = JSON.parse(await running.line(/"ready"/)) as { url: string; key: string }
    return { running, url, key }
  }

  test('proves changes, resumes after a crash, and its proofs pass third-party verification', async () => {
    const first = await start(['--name', 'notary.example'])
    const changes = []
    for (let i = 0; i < 5; i++) {
      const [key, value] = [`key ${i}`, `value ${i}`]
      changes.push({ key, value, revision: (await client.put(key, value)).revision })
    }
    const change = changes[1] as (typeof changes)[number]
    const notary = openNotary(first)
    const early = await notary.prove(change)
    const checkpoint = await notary.checkpoint()
    await assert.rejects(notary.prove({ ...change, value: 'another' }), { code: 'not-found' })
    first.running.child.kill('SIGKILL')
    await first.running.ended()

    const last = { key: 'key 0', revision: (await client.deleteRange({ key: 'key 0' })).revision }
    const { running, url, key } = await start()
    assert.equal(key, first.key)
    const again = openNotary({ url, key })
    await verifyProof(await again.prove(last), last, [key])
    assert.equal((await again.checkpoint(checkpoint)).split('\n')[1], '6')
    for (const proof of [early, await again.prove(change)]) checkBySigstore(proof, change, key)
    const asked = ['--rev', String(change.revision), '--notary-key', key, '--url', url]
    assert.match(
      (await skein(['notary', 'prove', change.key, change.value, ...asked])).stdout,
      /^c2sp.org\/tlog-proof@v1\n/,
    )
    assert.equal((await skein(['notary', 'prove', change.key, 'another', ...asked])).code, 1)
    assert.equal((await skein(['notary', 'run', ...at])).code, 1, 'its directory is in use')
    assert.match((await skein(['notary', 'audit', ...at])).stdout, /: 6 changes are as they were signed\n$/)
    running.child.kill('SIGTERM')
    assert.equal((await running.ended()).code, 0)
    await client.put('unsigned', 'value')
    const stopped = await skein(['notary', 'audit', ...at])
    assert.deepEqual([stopped.code, /is not signing/.test(stopped.stdout)], [1, true])
    assert.equal((await skein(['notary', 'audit', '--allow-unsigned', ...at])).code, 0)
  })

  test('recreating the space closes the tree, and existing proofs stay valid', async () => {
    at = ['--dir', join(directory, 'orders'), '--space', 'orders', '--endpoints', cluster.endpoints.join(',')]
    const orders = client.space('orders')
    await client.spaces.create('orders')
    const change = { key: 'a', value: 'one', revision: (await orders.put('a', 'one')).revision }
    const { running, url, key } = await start()
    await openNotary({ url, key }).prove(change)
    await client.spaces.delete('orders')
    await client.spaces.create('orders')
    await orders.put('a', 'two')
    await untilTrue('the notary finds it out', () => /the tree has ended/.test(running.stdout()))
    const proof = await openNotary({ url, key }).prove(change)
    await verifyProof(proof, change, [key])
    const checked = await skein(['notary', 'audit', ...at])
    assert.deepEqual([checked.code, checked.stdout.split('\n')[0]], [1, 'revision 2: a is not as it was signed'])
    running.child.kill('SIGTERM')
    assert.equal((await running.ended()).code, 1)
  })

  test('reports missing arguments', async () => {
    for (const words of [
      [],
      ['chek'],
      ['prove', 'a', 'b'],
      ['verify'],
      ['audit'],
      ['run', '--dir', directory, '--listen', 'x'],
    ])
      assert.equal((await skein(['notary', ...words])).code, 3, words.join(' '))
  })
})

/**
 * Checks signature, root and path with the package @sigstore/verify, which npm uses for its own packages. The bytes of
 * the leaf are written here once more, as AUDIT-31 describes them.
 */
function checkBySigstore(proof: string, change: { key: string; value: string; revision: number }, key: string): void {
  const { verifyCheckpoint } = require('@sigstore/verify/dist/tlog/checkpoint.js')
  const { verifyMerkleInclusion } = require('@sigstore/verify/dist/tlog/merkle.js')
  const end = proof.indexOf('\n\n')
  const [, index = '', ...hashes] = proof.slice(0, end).split('\n')
  const { id, name, publicKey } = readKey(key)
  const der = Buffer.concat([Buffer.from('302a300506032b6570032100', 'hex'), publicKey])
  const log = {
    logID: Buffer.from(id),
    baseURL: name,
    publicKey: createPublicKey({ key: der, format: 'der', type: 'spki' }),
  }
  const part = (text: string): Buffer => {
    const length = Buffer.alloc(4)
    length.writeUInt32BE(Buffer.byteLength(text))
    return Buffer.concat([length, Buffer.from(text)])
  }
  const revision = Buffer.alloc(8)
  revision.writeBigUInt64BE(BigInt(change.revision))
  const entry = {
    canonicalizedBody: Buffer.concat([Buffer.from([1, 1]), revision, part(change.key), part(change.value)]),
    inclusionProof: {
      logIndex: index.slice('index '.length),
      hashes: hashes.map((hash) => Buffer.from(hash, 'base64')),
      checkpoint: { envelope: proof.slice(end + 2) },
    },
  }
  const checkpoint = verifyCheckpoint(entry, [log])
  verifyMerkleInclusion(entry, checkpoint)
  assert.throws(() => verifyMerkleInclusion({ ...entry, canonicalizedBody: Buffer.from('another') }, checkpoint))
}
