/** Tests `client.bucket` against one simulated server. `failover.long.test.ts` has faults and large streams. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { compareBytes, utf8 } from '../../platform/base/index.ts'
import type { ObjectBody } from '../index.ts'
import { bucketTest, keysOf, patterned } from './buckets.testkit.ts'

bucketTest('an object keeps its content, headers and metadata, and needs no access key', 1, async (scene) => {
  const { client, photos } = scene
  const headers = {
    contentType: 'text/plain',
    cacheControl: 'no-store',
    metadata: { owner: 'Zoë  🐈', empty: '', word: '=?utf-8?Q?a?=' },
  }
  const put = await photos.put('cat.txt', 'miaou 🐈', headers)
  const object = await photos.get('cat.txt')
  assert.ok(object)
  const { body: _body, bytes: _bytes, text, ...info } = object
  assert.deepEqual(info, { key: 'cat.txt', ...put, modifiedMs: info.modifiedMs, ...headers })
  assert.deepEqual(await photos.head('cat.txt'), info)
  assert.equal(await text(), 'miaou 🐈')
  await assert.rejects(text(), /only once/)
  await photos.delete('cat.txt')
  await photos.put('cat.txt.old', '')
  assert.deepEqual([await photos.get('cat.txt'), await photos.head('cat.txt')], [undefined, undefined])
  assert.equal(await (await photos.get('cat.txt.old'))?.text(), '')
  assert.deepEqual(await client.accessKeys.list(), [])
})

bucketTest('bytes and streams are stored as they are, and a range reads a part', 1, async ({ photos }) => {
  const bytes = patterned(70_000)
  async function* reusingItsBuffer(): AsyncGenerator<Uint8Array> {
    const buffer = new Uint8Array(10_000)
    for (let at = 0; at < bytes.length; at += buffer.length) {
      buffer.set(bytes.subarray(at, at + buffer.length))
      yield buffer
    }
  }
  const bodies: readonly ObjectBody[] = [bytes, bytes.slice().buffer, reusingItsBuffer()]
  for (const body of bodies) {
    await photos.put('raw', body)
    assert.deepEqual(await (await photos.get('raw'))?.bytes(), bytes)
  }
  await photos.put('copy', (await photos.get('raw'))?.body ?? '')
  const part = await photos.get('copy', { range: { offset: 69_990, length: 100 } })
  assert.deepEqual([part?.sizeBytes, await part?.bytes()], [70_000, bytes.slice(69_990)])
  await assert.rejects(photos.get('copy', { range: { offset: 70_000 } }), { code: 'invalid-request' })
})

bucketTest('a key is never normalized, so it cannot reach another object or bucket', 1, async ({ client, photos }) => {
  await client.buckets.create('secrets')
  const odd = ['..', '.', '../secrets/a', '/secrets/a', '//', 'a/', 'a//b', 'a/./b', '%', '%41', 'A', 'a b', 'a+b']
  const keys = [...odd, '?uploads', 'a#b', 'é', 'e\u0301', '🐈', '\ufeffa', 'a\r\nb', '\0', '<&>', 'ü'.repeat(512)]
  for (const key of keys) await photos.put(key, key)
  for (const key of keys) assert.deepEqual(await (await photos.get(key))?.bytes(), utf8(key))
  const sorted = keys.toSorted((a, b) => compareBytes(utf8(a), utf8(b)))
  assert.deepEqual(await keysOf(photos.list()), sorted)
  assert.deepEqual(await keysOf(photos.list({ prefix: 'a/', after: 'a/', limit: 1 })), ['a/./b'])
  assert.deepEqual(await keysOf(client.bucket('secrets').list()), [])
  for (const key of keys) await photos.delete(key)
  assert.deepEqual(await keysOf(photos.list()), [])
})

bucketTest('conditions hold atomically, and versions are reported', 1, async ({ client, photos }) => {
  const raced = await Promise.allSettled(['a', 'b', 'c'].map((by) => photos.put('lock', by, { ifNoneMatch: '*' })))
  assert.equal(raced.filter(({ status }) => status === 'fulfilled').length, 1)
  const failed = { code: 'precondition-failed' }
  await assert.rejects(photos.put('lock', 'd', { ifNoneMatch: '*' }), failed)
  for (const key of ['lock', 'missing']) {
    await assert.rejects(photos.put(key, 'd', { ifMatch: 'other' }), failed)
    await assert.rejects(photos.delete(key, { ifMatch: 'other' }), failed)
  }
  await client.buckets.keepVersions('photos', { days: 1 })
  const { version, etag } = await photos.put('lock', 'e', { ifMatch: (await photos.head('lock'))?.etag ?? '' })
  assert.ok(version)
  assert.deepEqual([(await photos.head('lock'))?.version, (await photos.get('lock'))?.version], [version, version])
  await photos.delete('lock', { ifMatch: etag })
  assert.deepEqual([await photos.get('lock'), await photos.head('lock')], [undefined, undefined])
})

bucketTest('bad input and a missing bucket are rejected, and nothing is stored', 1, async ({ client, photos }) => {
  const invalid = { code: 'invalid-request' }
  for (const name of ['', 'photos/a', '../a', 'Photos']) assert.throws(() => client.bucket(name), invalid)
  for (const key of ['', '\ud83d', 'k'.repeat(1_025)]) {
    await assert.rejects(photos.put(key, 'a'), invalid)
    await assert.rejects(photos.get(key), invalid)
  }
  const options = [
    { contentType: 'a\r\nx-amz-copy-source: photos/b' },
    { metadata: { Owner: 'a' } },
    { metadata: { a: ' padded' } },
    { metadata: { a: 'a'.repeat(9_000) } },
    { metadata: new Map([['a', 'b']]) },
    { ifMatch: '' },
    { ifNoneMatch: true },
    { ifAbsent: true },
  ]
  for (const given of options) await assert.rejects(photos.put('a', 'a', given as never), invalid)
  for (const body of [undefined, 7, { a: 1 }, [1], Readable.from([{}])])
    await assert.rejects(photos.put('a', body as never), invalid)
  for (const range of [{ offset: -1 }, { offset: 0, length: 0 }, { offset: 0, end: 1 }])
    await assert.rejects(photos.get('a', { range }), invalid)
  assert.deepEqual(await keysOf(photos.list()), [])
  const none = client.bucket('none')
  for (const call of [none.put('a', 'a'), none.get('a'), none.head('a'), none.delete('a'), keysOf(none.list())].map(
    (pending) => assert.rejects(pending, { code: 'not-found', message: 'there is no bucket "none"' }),
  ))
    await call
})

bucketTest('calls have the permissions that the user has at the time', 1, async ({ client, photos, connect }) => {
  await client.buckets.create('secrets')
  await photos.put('cat', 'meow')
  await client.users.add('root', 'r')
  await client.users.grant('root', 'root')
  await client.users.add('ann', 'a')
  await client.buckets.allow('photos', 'ann', 'read')
  await client.users.enable()
  const root = connect({ auth: { username: 'root', password: 'r' } })
  const ann = connect({ auth: { username: 'ann', password: 'a' } })
  const [own, other] = [ann.bucket('photos'), ann.bucket('secrets')]
  const denied = { code: 'permission-denied' }
  await assert.rejects(photos.get('cat'), { code: 'authentication-failed' })
  assert.equal(await (await own.get('cat'))?.text(), 'meow')
  await assert.rejects(own.put('cat', 'woof'), { ...denied, message: 'this user may not write the bucket photos.' })
  await assert.rejects(own.delete('cat'), denied)
  const calls = [other.put('a', 'a'), other.get('a'), other.head('a'), other.delete('a'), keysOf(other.list())]
  await Promise.all(calls.map((pending) => assert.rejects(pending, denied)))

  await root.buckets.allow('photos', 'ann', 'readwrite')
  await own.put('dog', 'woof')
  // The permission is revoked after the server has accepted the request.
  async function* revokedMidway(): AsyncGenerator<Uint8Array> {
    yield utf8('ba')
    await root.buckets.disallow('photos', 'ann')
    yield utf8('rk')
  }
  await assert.rejects(own.put('dog', { size: 4, type: '', stream: revokedMidway as never }), denied)
  await assert.rejects(own.get('dog'), denied)
  assert.equal(await (await root.bucket('photos').get('dog'))?.text(), 'woof')
})

bucketTest('cancelling or closing ends a stalled upload, and leaves no connection or timer', 1, async (scene) => {
  const { simulation, client, photos } = scene
  async function* stalling(): AsyncGenerator<Uint8Array> {
    yield utf8('a')
    await new Promise(() => {})
  }
  const stopping = new AbortController()
  const aborted = photos.put('a', { size: 2, type: '', stream: stalling as never }, { signal: stopping.signal })
  await simulation.sleep(500)
  stopping.abort()
  await assert.rejects(aborted, { code: 'cancelled' })
  await Promise.all(Array.from({ length: 80 }, (_, i) => photos.put(`many/${i}`, '')))
  assert.ok(simulation.process('app').held().connections <= 65)
  assert.equal(await photos.head('a'), undefined)
  const closed = photos.put('a', stalling())
  client.close()
  await assert.rejects(closed, /the client is closed/)
  await simulation.sleep(100)
  assert.deepEqual(simulation.process('app').held(), { timers: 0, connections: 0, files: 0 })
})

bucketTest('a stream that was read before is refused, not taken for an empty one', 1, async ({ photos }) => {
  async function* content(): AsyncGenerator<string> {
    yield 'hello'
  }
  const stream = content()
  await photos.put('once', stream)
  await assert.rejects(photos.put('once', stream), { code: 'invalid-request', message: /already been read/ })
  const object = (await photos.get('once')) ?? assert.fail()
  const reader = object.body.getReader()
  assert.equal((await reader.read()).value?.length, 5)
  reader.releaseLock()
  await assert.rejects(object.text(), { code: 'invalid-request', message: /only once/ })
})

bucketTest('text is encoded across the chunks of a stream, and decoded as by a Response', 1, async ({ photos }) => {
  const storedFrom = async (...chunks: readonly (string | Uint8Array)[]): Promise<Uint8Array | undefined> => {
    async function* stream(): AsyncGenerator<string | Uint8Array> {
      yield* chunks
    }
    await photos.put('a', stream())
    return (await photos.get('a'))?.bytes()
  }
  assert.deepEqual(await storedFrom('a\ud83d', '', '\udc08\ud83d', '\udc08'), utf8('a🐈🐈'))
  assert.deepEqual(await storedFrom('\ud83d', utf8('b'), '\ud83d'), utf8('\ufffdb\ufffd'))
  const marked = '\ufeff\ufeff{}'
  assert.deepEqual(await storedFrom(marked), utf8(marked))
  assert.equal(await (await photos.get('a'))?.text(), '\ufeff{}')
})
