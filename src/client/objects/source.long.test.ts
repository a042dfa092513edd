/** Tests that `bucket.put` stores exactly the bytes of its source or fails, and reads or cancels it on every path. */
import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import { utf8 } from '../../platform/base/index.ts'
import type { ObjectBody } from '../index.ts'
import { bucketTest } from './buckets.testkit.ts'

const USED = { code: 'invalid-request', message: /already been read/ }

type Stalled = { readonly body: ObjectBody; readonly isCancelled: () => boolean }

function stalledWebStream(): Stalled & { readonly body: ReadableStream<Uint8Array> } {
  let isCancelled = false
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(utf8('a')),
    cancel: () => void (isCancelled = true),
  })
  return { body, isCancelled: () => isCancelled && !body.locked }
}

function stalledNodeStream(): Stalled {
  const body = new Readable({ read() {} })
  return { body, isCancelled: () => body.destroyed }
}

function stalledBlob(): Stalled {
  const { body, isCancelled } = stalledWebStream()
  return { body: { size: 2, type: '', stream: () => body as never }, isCancelled }
}

const blobOf = (size: number, content: string): ObjectBody => ({
  size,
  type: '',
  stream: () => Readable.from([content]) as never,
})

bucketTest('a stream that was partly read, cancelled or locked is refused', 1, async ({ photos }) => {
  await photos.put('a', 'old')
  const [partly, cancelled, locked] = [stalledWebStream(), stalledWebStream(), stalledWebStream()]
  const reader = partly.body.getReader()
  await reader.read()
  reader.releaseLock()
  await cancelled.body.cancel()
  const otherReader = locked.body.getReader()
  const node = new PassThrough().end('head, rest')
  node.read(5)
  const inBlob = { size: 0, type: '', stream: () => cancelled.body as never }
  for (const body of [partly.body, inBlob, locked.body, node])
    await assert.rejects(photos.put('a', body, { timeoutMs: 1_000 }), USED)
  assert.ok(partly.isCancelled() && node.destroyed)
  assert.deepEqual((await otherReader.read()).value, utf8('a'))

  const transferred = new Uint8Array(3)
  structuredClone(transferred, { transfer: [transferred.buffer] })
  await assert.rejects(photos.put('a', transferred), /has lost its bytes/)
  assert.equal(await (await photos.get('a'))?.text(), 'old')
})

bucketTest('a Blob is stored whole or not at all, whatever size it reports', 1, async ({ photos }) => {
  for (const size of [0, Infinity, 5]) {
    await photos.put(`${size}`, blobOf(size, 'whole'))
    assert.equal(await (await photos.get(`${size}`))?.text(), 'whole')
  }
  for (const size of [4, 6, 2 ** 33]) await assert.rejects(photos.put('a', blobOf(size, 'whole')), /its size of/)
  const missing = new ReadableStream({ pull: (controller) => controller.error(new Error('no such file')) })
  await assert.rejects(photos.put('a', { size: 0, type: '', stream: () => missing }), /no such file/)
  assert.equal(await photos.head('a'), undefined)
})

bucketTest('a stalled source is cancelled by a timeout, an abort or a refusal', 1, async ({ simulation, photos }) => {
  for (const stalled of [stalledWebStream, stalledNodeStream, stalledBlob]) {
    const [late, aborted] = [stalled(), stalled()]
    await assert.rejects(photos.put('a', late.body, { timeoutMs: 1_000 }), { code: 'timed-out', message: /the body/ })
    const stopping = new AbortController()
    const put = photos.put('a', aborted.body, { signal: stopping.signal })
    await simulation.sleep(1_000)
    stopping.abort()
    await assert.rejects(put, { code: 'cancelled' })
    assert.ok(late.isCancelled() && aborted.isCancelled(), stalled.name)
  }
  for (const stalled of [stalledWebStream, stalledNodeStream]) {
    const [badKey, badOption] = [stalled(), stalled()]
    await assert.rejects(photos.put('', badKey.body), { code: 'invalid-request' })
    await assert.rejects(photos.put('a', badOption.body, { ifMatch: '' }), { code: 'invalid-request' })
    assert.ok(badKey.isCancelled() && badOption.isCancelled(), stalled.name)
  }
  assert.equal(await photos.head('a'), undefined)
})

bucketTest('a waiting upload reads nothing, and loses neither data nor an error', 1, async ({ simulation, photos }) => {
  let reading = 0
  async function* counted(): AsyncGenerator<string> {
    reading++
    await simulation.sleep(1_500)
    yield 'content'
  }
  const burst = Array.from({ length: 80 }, (_, i) => photos.put(`${i}`, counted()))
  let observedBytes = 0
  const observed = new PassThrough().on('data', (chunk: Buffer) => (observedBytes += chunk.length))
  const broken = new PassThrough()
  const waiting = [photos.put('observed', observed), assert.rejects(photos.put('broken', broken), /no such file/)]
  const half = new PassThrough()
  waiting.push(assert.rejects(photos.put('half', half), /it broke/))
  half.end('half').emit('error', new Error('it broke'))
  observed.end('all of it')
  broken.destroy(new Error('no such file'))
  await simulation.sleep(1_000)
  assert.equal(reading, 64)
  await Promise.all([...burst, ...waiting])
  assert.deepEqual([await (await photos.get('observed'))?.text(), observedBytes], ['all of it', 9])
})

bucketTest('silent sources do not block other uploads, and may outlast the default timeout', 1, async (scene) => {
  const { simulation, photos } = scene
  async function* after(other: Promise<unknown>): AsyncGenerator<string> {
    await other
    await simulation.sleep(30_000)
    yield 'late'
  }
  let onStored = (): void => {}
  const lastIsStored = new Promise<void>((resolve) => (onStored = resolve))
  const silent = Array.from({ length: 64 }, (_, i) => photos.put(`${i}`, after(lastIsStored)))
  await photos.put('last', Readable.from(['first']))
  onStored()
  for (const { sizeBytes } of await Promise.all(silent)) assert.equal(sizeBytes, 4)
})
