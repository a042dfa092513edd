/** Tests the backup and restore RPCs individually. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, EMPTY, readU32, text, utf8 } from '../../../platform/base/index.ts'
import { PLACEMENT_GROUPS } from '../../../storage/blobs/index.ts'
import * as records from '../../metadata/index.ts'
import type { StreamCall } from '../../../api/listener/index.ts'
import { createTasks } from '../../../platform/tasks/index.ts'
import * as wire from '../../../protocol/wire/index.ts'
import { Service, versioningBody, textsIn, valueOf } from '../service.testkit.ts'
import { NOON_MS } from '../fake-environment.testkit.ts'
import { readLastBackup } from './last-backup.ts'

const { OBJECT_BACKUP_PATHS } = wire
const [HOLD, FILE] = ['a'.repeat(32), 'b'.repeat(32)]
const NAME = wire.OBJECT_BLOB.encode({ hold: HOLD, file: FILE })

function hold(service: Service, act: string, id = HOLD): number | string {
  const told = service.call(OBJECT_BACKUP_PATHS.hold, wire.encodePinRequest({ id, act: act as wire.PinAction }))
  return typeof told === 'string' ? told : valueOf(wire.PIN_RESPONSE.decode(told)).revision
}

function held(users?: readonly string[]): Service {
  const service = Service.withBucket(users)
  hold(service, 'begin')
  return service
}

/** Returns the RPC's response messages and final status. */
function writeBlob(service: Service, messages: readonly Uint8Array[], end: 'onHalfClose' | 'onCancel' = 'onHalfClose') {
  const told = { sent: [] as Uint8Array[], ends: [] as string[] }
  const call: Partial<StreamCall> = {
    send: (message) => told.sent.push(message) > 0,
    finish: ({ code, metadata }) => void told.ends.push(code === 0 ? 'ok' : (metadata?.get('skein-code') ?? '')),
  }
  const handlers = service.files.streaming.get(OBJECT_BACKUP_PATHS.writeBlob)?.(call as StreamCall) ?? assert.fail()
  for (const message of messages) {
    handlers.onMessage(message)
    service.settle()
  }
  handlers[end]()
  service.settle()
  return told
}

/** Formats a restore response as its set flags and missing users. */
function restore(service: Service, path: string, message: Uint8Array): string {
  const told = service.call(path, message)
  if (typeof told === 'string') return told
  const { missingUsers, ...flags } = valueOf(wire.RESTORE_RESPONSE.decode(told))
  return [...Object.entries(flags).flatMap(([name, isSet]) => (isSet ? [name] : [])), ...missingUsers].join(' ')
}

type Wish = Partial<wire.RestoreObjectRequest> & { readonly version?: Partial<records.ObjectHead> }

function restoreFile(service: Service, content: string, { version, ...wish }: Wish = {}): string {
  const head = records.encodeObjectHead({
    sizeBytes: content.length,
    etag: content,
    modifiedMs: 1,
    fields: [],
    invocation: '',
    ...version,
  })
  const file = {
    hold: HOLD,
    file: FILE,
    bucket: 'photos',
    key: utf8('cat'),
    head,
    content: utf8(content),
    blobs: EMPTY,
  }
  const request = { ...file, replaces: false, isOld: false, asks: false, ...wish }
  return restore(service, OBJECT_BACKUP_PATHS.restoreFile, wire.RESTORE_OBJECT_REQUEST.encode(request))
}

test('creating a pin is idempotent and returns its revision, and a released pin returns 0', () => {
  const service = Service.withBucket()
  const began = Number(hold(service, 'begin'))
  assert.equal(began, service.store.revision())
  assert.ok(Number(hold(service, 'renew')) > began)
  assert.deepEqual(
    [hold(service, 'begin'), hold(service, 'other'), hold(service, 'begin', 'a')],
    [began, 'invalid-request', 'invalid-request'],
  )
  assert.ok(Number(hold(service, 'end')) > began)
  assert.deepEqual([hold(service, 'renew'), hold(service, 'end'), service.space.under('h/')], [0, 0, []])
})

test('blob messages are acknowledged, become an object, and are read back with a checksum', () => {
  for (const isKept of [false, true]) {
    const service = held()
    if (isKept) service.must('PUT /photos?versioning', versioningBody('Enabled'))
    let questions = 0
    service.onRequest = () => void (questions++ === 0 && service.plant(records.placementGroupKey(0), utf8('moved')))
    const { sent, ends } = writeBlob(service, [NAME, utf8('a long '), utf8('content')])
    assert.deepEqual([sent.slice(0, -1), ends], [[EMPTY, EMPTY], ['ok']])
    service.checkBlobs()
    const blobs = sent.at(-1) ?? EMPTY
    assert.equal(restoreFile(service, 'a long content', { content: EMPTY, blobs }), 'isNew')
    assert.deepEqual([service.must('GET /photos/cat').text, service.space.under('g/')], ['a long content', []])
    service.checkBlobs()
    const [blob = assert.fail()] = valueOf(records.decodeBlobList(blobs)).blobs
    const read = (more: object): Uint8Array | string =>
      service.call(OBJECT_BACKUP_PATHS.readBlob, wire.BLOB_RANGE.encode({ ...blob, from: 2, to: 10, ...more }))
    const piece = read({}) as Uint8Array
    assert.deepEqual([text(piece.subarray(4)), readU32(piece, 0)], ['long', crc32(utf8('long'))])
    service.disks = 'unreadable'
    assert.deepEqual([{}, { id: '../a' }, { group: PLACEMENT_GROUPS }].map(read), [
      'unreachable',
      'invalid-request',
      'invalid-request',
    ])
  }
})

test('a failed blob upload finishes its RPC once and leaks no blob', () => {
  const content = [NAME, utf8('a'), utf8('b')]
  const names = [
    { hold: 'a', file: FILE },
    { hold: HOLD, file: 'a' },
  ].map(wire.OBJECT_BLOB.encode)
  for (const [messages, code, spoil] of [
    ...[[], [Uint8Array.of(0xff)], ...names.map((name) => [name].concat(content))].map((one) => [
      one,
      /^(?:invalid|protocol|malformed)[\w-]*$/,
    ]),
    [content, /^disk-full$/, (service: Service) => (service.disks = 'full')],
    [content, /^lease-lost$/, (service: Service) => hold(service, 'end')],
    [content, /^no-leader$/, (service: Service) => (service.onRequest = () => 'lost before')],
  ] as readonly (readonly [Uint8Array[], RegExp, ((service: Service) => void)?])[]) {
    const service = held()
    spoil?.(service)
    assert.match(writeBlob(service, messages).ends.join(), code)
    assert.deepEqual([service.space.under('c/'), service.unfinished], [[], 0])
  }
  const service = held()
  assert.deepEqual([writeBlob(service, content, 'onCancel').ends, service.unfinished], [[], 0])
})

test('an object is restored only under a pin, and overwrites another only on request', () => {
  for (const isKept of [false, true]) {
    const service = Service.withBucket()
    if (isKept) service.must('PUT /photos?versioning', versioningBody('Enabled'))
    service.must('PUT /photos/cat', { body: 'a newer content' })
    assert.equal(restoreFile(service, 'saved', { replaces: true }), 'lease-lost')
    hold(service, 'begin')
    for (const wish of [
      { hold: 'a' },
      { file: 'a' },
      { bucket: 'films' },
      { head: Uint8Array.of(0xff) },
      { blobs: Uint8Array.of(0xff) },
    ])
      assert.match(restoreFile(service, 'saved', { ...wish, replaces: true }), /^[a-z-]+$/)
    assert.deepEqual(
      [{}, { asks: true }, { asks: true, key: utf8('dog') }].map((wish) => restoreFile(service, 'saved', wish)),
      ['', '', 'isNew'],
    )
    assert.deepEqual([service.must('GET /photos/cat').text, service.space.under('o/').length], ['a newer content', 1])
    // The second call is a retry.
    assert.deepEqual(
      [true, false].map((replaces) => restoreFile(service, 'saved', { replaces })),
      ['isNew', 'isNew'],
    )
    assert.deepEqual(
      [service.must('GET /photos/cat').text, service.space.under('v/').length],
      ['saved', Number(isKept)],
    )
    service.checkBlobs()
  }
})

test('versions are restored with their ids, and existing ones are overwritten only on request', () => {
  const source = held()
  source.must('PUT /photos/cat', { body: 'null' })
  source.must('PUT /photos?versioning', versioningBody('Enabled'))
  for (const line of ['PUT', 'DELETE', 'PUT', 'DELETE']) source.must(`${line} /photos/cat`, { body: 'next' })
  const heads = ['z/', 'v/']
    .flatMap((prefix) => source.space.under(prefix))
    .map(([, value]) => valueOf(records.decodeObjectHead(value)))
  const service = held()
  const all = (wish: Wish): readonly string[] =>
    heads.map((version, at) =>
      restoreFile(service, version.isNull ? 'null' : 'next', {
        version,
        isOld: at > 0,
        file: `${at}`.repeat(32),
        ...wish,
      }),
    )
  assert.deepEqual(all({}), ['', 'isLeftOut', 'isLeftOut', 'isLeftOut', 'isLeftOut'])
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  assert.deepEqual([new Set(all({ asks: true })), service.space.under('v/')], [new Set(['isNew']), []])
  assert.deepEqual([...new Set([...all({}), ...all({})])], ['isNew'])
  for (const act of ['end', 'begin']) hold(service, act)
  assert.deepEqual([...new Set(all({}))], [''])
  assert.deepEqual(all({ replaces: true }), ['', 'isNew', '', 'isNew', 'isNew'])
  for (const path of ['/photos?versions', '/photos/cat?versionId=null', `/photos/cat?versionId=${heads[1]?.version}`])
    assert.equal(service.must(`GET ${path}`).text, source.must(`GET ${path}`).text)
  // A deleted object is restored as the newest version, above its delete marker.
  for (const act of ['end', 'begin']) hold(service, act)
  assert.equal(restoreFile(service, 'next', { version: heads[1] ?? {} }), 'isNew')
  assert.deepEqual([service.must('GET /photos/cat').text, service.space.under('v/').length], ['next', 5])
})

test('a bucket is restored hidden with all its grants, and opens once its objects are restored', () => {
  const users = Array.from({ length: 130 }, (_, i) => `user-${100 + i}`)
  for (const versions of [records.VERSIONING.never, records.VERSIONING.on]) {
    const service = held(users)
    const saved = { bucket: 'films', record: records.encodeBucket({ createdMs: 1, versions }), opens: false }
    const bucket = (more: object): string =>
      restore(
        service,
        OBJECT_BACKUP_PATHS.restoreBucket,
        wire.encodeRestoreBucketRequest({
          ...saved,
          readers: ['gone', ...users.slice(1)],
          writers: users.slice(0, 1),
          ...more,
        }),
      )
    for (const more of [{ bucket: 'A' }, { record: Uint8Array.of(0xff) }]) assert.match(bucket(more), /^[a-z-]+$/)
    assert.deepEqual(
      [bucket({ opens: true }), bucket({}), bucket({})],
      ['', 'isNew hasSameRules gone', 'isNew wasClosed hasSameRules gone'],
    )
    assert.equal(restoreFile(service, 'saved', { bucket: 'films' }), 'isNew')
    service.ask('PUT /films')
    for (const method of ['GET', 'PUT'])
      assert.equal(service.ask(`${method} /films/cat`).outcome, '503 ServiceUnavailable')
    const before = service.space.under('')
    for (const lost of [0, 1]) {
      let at = 0
      service.onRequest = () => (at++ === lost ? 'lost before' : 'answered')
      assert.deepEqual([bucket({ opens: true }), service.space.under('')], ['no-leader', before])
    }
    assert.deepEqual([bucket({ opens: true }), service.must('GET /films/cat').text], ['isNew', 'saved'])
    assert.equal(
      textsIn(service.must('GET /films?versioning'), 'Status').length,
      Number(versions === records.VERSIONING.on),
    )
    const rights = (name: string): readonly number[] => service.entries('listUsers', { name }).map(({ right }) => right)
    assert.deepEqual(
      rights('films'),
      users.map((_, at) => (at === 0 ? 3 : 1)),
    )
    assert.deepEqual(
      [bucket({ bucket: 'photos' }), rights('photos'), service.space.under('e/')],
      ['hasSameRules gone', [], []],
    )
  }
})

test('an access key is restored unless its user number belongs to another user', () => {
  const source = Service.withBucket(['ann'])
  const id = source.entries('createKey', {}, 'ann')[0]?.name ?? ''
  const key = (service: Service, more: object = {}): string =>
    restore(
      service,
      OBJECT_BACKUP_PATHS.restoreKey,
      wire.RESTORE_KEY_REQUEST.encode({ id, record: records.encodeCreation({ createdMs: 1 }), user: 'ann', ...more }),
    )
  const service = held(['bob'])
  assert.deepEqual([key(service), key(service, { id: 'other' })], ['ann', 'invalid-request'])
  service.users = ['ann']
  assert.match(key(service, { record: Uint8Array.of(0xff) }), /^[a-z-]+$/)
  assert.deepEqual(
    [key(service), key(service), key(service, { id: 'SKEINR22222222222222', user: '' })],
    ['isNew', '', 'isNew'],
  )
  service.must('GET /', { key: id })
})

test('every server learns the last backup time within a minute, and sooner after startup', () => {
  const service = held()
  let exists = false
  const last = readLastBackup(service.world, createTasks(service.world), service.store as never, () => exists)
  const lastAfter = (ms: number): number | undefined => (service.pass(ms), last.get()?.madeMs)
  service.call(OBJECT_BACKUP_PATHS.noteBackup, EMPTY)
  assert.equal(lastAfter(5_000), undefined)
  exists = true
  assert.equal(lastAfter(5_000), NOON_MS)
  service.call(OBJECT_BACKUP_PATHS.noteBackup, EMPTY)
  service.onRequest = () => 'lost before'
  assert.equal(lastAfter(60_000), NOON_MS)
  service.onRequest = () => {}
  assert.equal(lastAfter(60_000), NOON_MS + 10_000)
})
