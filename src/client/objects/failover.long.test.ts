/** Tests the transfers of `client.bucket` while simulated servers and connections fail. */
import assert from 'node:assert/strict'
import { equalBytes, text, utf8 } from '../../platform/base/index.ts'
import { connectClient, type ObjectBody, type PutObjectOptions } from '../index.ts'
import { sendS3Request } from '../../lab/scenarios/s3-client.ts'
import { bucketTest, patterned } from './buckets.testkit.ts'

const MIB = 1_048_576
const NAMES = ['S1', 'S2', 'S3'] as const

/** Content that can be sent again. `atEnd` runs on the first attempt, just before its last byte is sent. */
function blobOf(content: string, atEnd: () => void): ObjectBody {
  let attempts = 0
  async function* stream(): AsyncGenerator<Uint8Array> {
    yield utf8(content)
    if (attempts++ === 0) atEnd()
  }
  return { size: content.length, type: '', stream: stream as never }
}

bucketTest('a download resumes after its connection fails, but not with another object', 3, async (scene) => {
  const { simulation, photos } = scene
  const bytes = patterned(3 * MIB)
  await photos.put('film', bytes)
  const disconnect = (): void => NAMES.forEach((name) => simulation.resetConnections('app', name))
  const resumed = await photos.get('film', { range: { offset: 7 } })
  disconnect()
  simulation.process('S1').pause()
  assert.ok(equalBytes((await resumed?.bytes()) ?? utf8(''), bytes.subarray(7)))

  const replaced = await photos.get('film')
  disconnect()
  await photos.put('film', patterned(3 * MIB + 1))
  await assert.rejects(async () => replaced?.bytes(), { code: 'precondition-failed' })
})

bucketTest('a stream continues on another server, and a failed one leaves no upload', 3, async (scene) => {
  const { simulation, cluster, client, photos } = scene
  const bytes = patterned(8 * MIB + 1_000)
  async function* losingAServer(): AsyncGenerator<Uint8Array> {
    yield bytes.subarray(0, -10)
    simulation.process('S1').crash()
    yield bytes.subarray(-10)
  }
  const { etag, sizeBytes } = await photos.put('film', losingAServer(), { metadata: { by: 'ann' } })
  assert.deepEqual([etag.slice(-2), sizeBytes], ['-2', bytes.length])
  const tail = await photos.get('film', { range: { offset: 8 * MIB - 1_000 } })
  assert.deepEqual([tail?.metadata, await tail?.bytes()], [{ by: 'ann' }, bytes.slice(-2_000)])

  async function* failing(): AsyncGenerator<Uint8Array> {
    yield bytes
    throw new Error('the source has failed')
  }
  await assert.rejects(photos.put('film', failing()), /the source has failed/)
  assert.equal((await photos.head('film'))?.etag, etag)
  const { world } = simulation.process('app')
  const request = { method: 'GET', path: '/photos?uploads' }
  const uploads = await sendS3Request(world, cluster.endpoints[1] ?? '', await client.accessKeys.create(), request)
  assert.match(text(uploads.body), /<ListMultipartUploadsResult/)
  assert.doesNotMatch(text(uploads.body), /<UploadId>/)
})

bucketTest('a put whose response is lost never undoes a later write', 1, async ({ simulation, cluster, photos }) => {
  const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints }).bucket('photos')
  const { etag } = await photos.put('replaced', 'old')
  const races: readonly (readonly [key: string, condition: PutObjectOptions, later: string | undefined])[] = [
    ['plain', {}, 'final'],
    ['replaced', { ifMatch: etag }, 'old'],
    ['lock', { ifNoneMatch: '*' }, undefined],
  ]
  for (const [key, condition, later] of races) {
    let resume = (): void => undefined
    const draft = blobOf('draft', () => (resume = simulation.stopReading('app')))
    const outcome = assert.rejects(photos.put(key, draft, condition), { code: 'outcome-unknown' }, key)
    await simulation.sleep(1_000)
    assert.equal(await (await other.get(key))?.text(), 'draft')
    await (later === undefined ? other.delete(key) : other.put(key, later))
    simulation.resetConnections('app', 'S1')
    await simulation.sleep(1)
    resume()
    await outcome
    assert.equal(await (await other.get(key))?.text(), later)
  }
})

bucketTest('a put whose response is lost recognizes its own write', 1, async (scene) => {
  const { simulation, photos, connect } = scene
  const loseResponse = (): void => {
    const resume = simulation.stopReading('app')
    simulation.at(simulation.nowMs + 1_000, () => simulation.resetConnections('app', 'S1'))
    simulation.at(simulation.nowMs + 1_001, resume)
  }
  await photos.put('lock', blobOf('mine', loseResponse), { ifNoneMatch: '*' })
  await photos.put('plain', blobOf('mine', loseResponse))
  const once = connect({ resendWrites: false }).bucket('photos')
  await assert.rejects(once.put('note', blobOf('once', loseResponse)), { code: 'outcome-unknown' })
  assert.equal(await (await photos.get('note'))?.text(), 'once')
})

bucketTest('a delete whose response is lost is not resent', 1, async ({ simulation, photos }) => {
  await photos.put('note', 'first')
  const resume = simulation.stopReading('app')
  simulation.at(simulation.nowMs + 1_000, () => simulation.resetConnections('app', 'S1'))
  simulation.at(simulation.nowMs + 1_001, resume)
  await assert.rejects(photos.delete('note'), { code: 'outcome-unknown' })
  assert.equal(await photos.head('note'), undefined)
})
