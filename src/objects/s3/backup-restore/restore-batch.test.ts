/** Tests the batched restore: what it writes, keeps and declines, and what it rejects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StreamCall } from '../../../api/listener/index.ts'
import { EMPTY, utf8 } from '../../../platform/base/index.ts'
import type { BatchedObject, RestoreBatch } from '../../../protocol/wire/index.ts'
import { BATCH_RESULTS, BATCHED_OBJECTS, OBJECT_BACKUP_PATHS, RESTORE_BATCH } from '../../../protocol/wire/index.ts'
import { encodeObjectHead, pinKey, type ObjectHead } from '../../metadata/index.ts'
import { bodyOf, Leader, openService, packIds, pointersIn } from '../packs/packs.testkit.ts'
import { valueOf, versioningBody, type Service } from '../service.testkit.ts'

const PIN = '1'.repeat(32)
const OUTCOMES = ['declined', 'new', 'kept'] as const

function saved(key: string, body: string = bodyOf(key), head: Partial<ObjectHead> = {}): BatchedObject {
  const described = { sizeBytes: body.length, etag: 'saved', modifiedMs: 1_000, fields: [], invocation: '', ...head }
  return { bucket: 'photos', key: utf8(key), head: encodeObjectHead(described), content: utf8(body) }
}

function pinned(service: Service = openService()): Service {
  service.plant(pinKey(PIN), EMPTY)
  return service
}

/** Returns the outcomes, or the error code. */
function restore(service: Service, objects: readonly BatchedObject[], batch: Partial<RestoreBatch> = {}): string {
  const answers: string[] = []
  const call: Partial<StreamCall> = {
    send(message) {
      const { results } = valueOf(BATCH_RESULTS.decode(message))
      if (results.length > 0) answers.push(results.map(({ outcome }) => OUTCOMES[outcome]).join(' '))
      return true
    },
    finish: ({ code, metadata }) => void (code !== 0 && answers.push(metadata?.get('skein-code') ?? '')),
  }
  const handlers = service.files.streaming.get(OBJECT_BACKUP_PATHS.restoreBatch)?.(call as StreamCall) ?? assert.fail()
  handlers.onMessage(RESTORE_BATCH.encode({ hold: PIN, replaces: false, needsPack: true, ...batch }))
  handlers.onMessage(BATCHED_OBJECTS.encode({ objects }))
  handlers.onHalfClose()
  service.settle()
  assert.equal(answers.length, 1)
  return answers[0] ?? ''
}

test('a hundred objects take one pack and three transactions, or stay inline if they were', () => {
  const names = Array.from({ length: 100 }, (_, at) => `k${at}`)
  for (const needsPack of [true, false]) {
    const service = pinned()
    const before = service.store.revision()
    const objects = [...names.map((name) => saved(name)), saved('tiny', 'tiny')]
    assert.equal(restore(service, objects, { needsPack }), objects.map(() => 'new').join(' '))
    const expected = needsPack ? [4, 1, 100] : [3, 0, 0]
    assert.deepEqual([service.store.revision() - before, packIds(service).length, pointersIn(service).size], expected)
    for (const name of ['k0', 'k99']) assert.equal(service.must(`GET /photos/${name}`).text, bodyOf(name))
    assert.equal(service.must('GET /photos/tiny').fields['etag'], '"saved"')
    assert.equal(restore(service, objects, { needsPack }), objects.map(() => 'new').join(' '), 'a retry')
    assert.equal(service.store.revision() - before, expected[0])
    service.checkBlobs()
  }
})

test('an existing object is kept or replaced, and whatever has blobs or versions to keep is declined', () => {
  for (const [isVersioned, replaces, expected] of [
    [false, false, 'kept kept new new declined'],
    [false, true, 'new declined new new declined'],
    [true, false, 'kept kept declined new declined'],
    [true, true, 'declined declined declined new declined'],
  ] as const) {
    const service = openService()
    if (isVersioned) service.must('PUT /photos?versioning', versioningBody('Enabled'))
    for (const name of ['small', 'deleted']) service.must(`PUT /photos/${name}`, { body: 'live' })
    service.must('PUT /photos/large', { body: 'x'.repeat(70_000) })
    service.must('DELETE /photos/deleted')
    const version = { version: 'fffffffe0123456789abcdef' }
    const objects = [saved('small'), saved('large'), saved('deleted'), saved('missing', undefined, version)]
    const outcomes = restore(pinned(service), [...objects, { ...saved('a'), bucket: 'other' }], { replaces })
    assert.equal(outcomes, expected)
    const { text, fields } = service.must('GET /photos/missing')
    assert.deepEqual([text, fields['x-amz-version-id']], [bodyOf('missing'), isVersioned ? version.version : undefined])
    assert.equal(service.must('GET /photos/small').text, outcomes.startsWith('new') ? bodyOf('small') : 'live')
    service.checkBlobs()
  }
})

test('a transaction is declined after a concurrent write, a change of the bucket, or the sealing of its pack', () => {
  const races: readonly ((service: Service) => unknown)[] = [
    (service) => service.must('PUT /photos/a', { body: 'live' }),
    (service) => service.must('PUT /photos?versioning', versioningBody('Enabled')),
    (service) => new Leader(service).sweep().run(),
  ]
  for (const race of races) {
    const service = pinned()
    service.onRequest = () => {
      if (packIds(service).length === 0) return
      service.onRequest = () => {}
      race(service)
    }
    assert.equal(restore(service, [saved('a'), saved('b')]), 'declined declined')
    assert.equal(pointersIn(service).size, 0)
  }
})

test('a batch that is invalid, too large, unpinned or too new for the cluster writes nothing', () => {
  const service = pinned()
  const before = service.store.revision()
  const two = [saved('a'), saved('b')]
  const invalid = [
    saved('a', 'short', { sizeBytes: 600 }),
    saved('a', '', { isMarker: true }),
    saved(''),
    saved('k'.repeat(1_025)),
    saved('a', 'x'.repeat(65_537)),
  ]
  for (const object of invalid) assert.equal(restore(service, [...two, object]), 'invalid-request')
  assert.equal(restore(service, two, { hold: 'x' }), 'invalid-request')
  assert.equal(restore(service, two, { hold: '2'.repeat(32) }), 'lease-lost')
  assert.equal(restore(service, Array(4_097).fill(saved('a', '')) as BatchedObject[]), 'request-too-large')
  assert.equal(
    restore(service, Array(128).fill(saved('a', 'x'.repeat(65_536))) as BatchedObject[]),
    'request-too-large',
  )
  assert.equal(service.store.revision(), before)
})
