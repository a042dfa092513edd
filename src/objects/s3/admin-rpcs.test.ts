/** Tests the admin RPCs, and the permissions of the access keys that they create. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, failure, text, utf8, type Result } from '../../platform/base/index.ts'
import * as wire from '../../protocol/wire/index.ts'
import { HOST, Service, versioningBody, textsIn, valueOf } from './service.testkit.ts'

const { OBJECT_PATHS } = wire
const [READ, WRITE, READWRITE] = [1, 2, 3]
const PLACE = { bucket: 'photos', prefix: EMPTY, after: EMPTY }
const UNDELETE = { ...PLACE, withinMs: 1_000, isDryRun: false, withExpired: false, keepsPrivate: false, isExact: false }

/** `writer` and `reader` have grants on the bucket, and `stranger` has none. */
function withUsers(): Service {
  const service = Service.withBucket(['writer', 'reader', 'stranger', 'admin'])
  service.entries('allow', { name: 'photos', user: 'writer', right: READWRITE })
  service.entries('allow', { name: 'photos', user: 'reader', right: READ })
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  service.must('PUT /photos/a/cat', { body: 'cat' })
  return service
}
const keyOf = (service: Service, user: string): string => service.entries('createKey', {}, user)[0]?.name ?? ''
const codeOf = (told: Uint8Array | string): string => (typeof told === 'string' ? told : 'ok')
const answerOf = <T>(decode: (bytes: Uint8Array) => Result<T>, told: Uint8Array | string): T =>
  typeof told === 'string' ? assert.fail(told) : valueOf(decode(told))
const refusalOf = (service: Service, path: string, asked: object, user = 'root'): string =>
  codeOf(service.call(path, wire.OBJECT_ADMIN_REQUEST.encode({ name: '', user: '', right: 0, ...asked }), { user }))

test('grants are enforced for access keys, RPCs and presigned URLs', () => {
  const start = withUsers()
  const rules = '<LifecycleConfiguration><Rule><Status>Disabled</Status></Rule></LifecycleConfiguration>'
  const [readers, writers, roots] = ['root admin writer reader', 'root admin writer', 'root admin']
  const requests = [
    ['GET /photos/a/cat', readers],
    ['PUT /photos', readers],
    ['PUT /photos/dog', writers],
    ['DELETE /photos/a/cat', writers],
    ['DELETE /photos/a/cat?versionId=null', roots],
    ['PUT /films', roots],
    ['PUT /photos?versioning', roots, versioningBody('Suspended')],
    ['PUT /photos?lifecycle', roots, { body: rules }],
    ['DELETE /photos?lifecycle', roots],
  ] as const
  const calls = [
    [OBJECT_PATHS.list, readers, wire.LIST_OBJECTS_REQUEST.encode({ ...PLACE, most: 0 })],
    [OBJECT_PATHS.measure, readers, wire.MEASURE_REQUEST.encode(PLACE)],
    [OBJECT_PATHS.undelete, writers, wire.UNDELETE_REQUEST.encode(UNDELETE)],
  ] as const
  for (const user of ['root', 'admin', 'writer', 'reader', 'stranger', 'unnumbered']) {
    const service = new Service(start)
    for (const [path, allowed, message] of calls)
      assert.equal(codeOf(service.call(path, message, { user })) === 'ok', allowed.includes(user), `${user} ${path}`)
    assert.equal(service.entries('listBuckets', {}, user).length, Number(readers.includes(user)))
    const asked = wire.PRESIGN_REQUEST.encode({ bucket: 'photos', key: utf8('a/cat'), host: HOST, uploadOrigin: '' })
    const address = service.call(OBJECT_PATHS.address, asked, { user })
    if (user === 'unnumbered') {
      assert.equal(address, 'invalid-request')
      continue
    }
    const opened = service.ask(`GET ${answerOf(wire.PRESIGN_RESPONSE.decode, address).path}`, { isUnsigned: true })
    assert.equal(opened.outcome, readers.includes(user) ? '200' : '403 AccessDenied')
    const upload = wire.PRESIGN_REQUEST.encode({
      bucket: 'photos',
      key: utf8('bird'),
      host: HOST,
      uploadOrigin: 'http://a',
    })
    const { path } = answerOf(wire.PRESIGN_RESPONSE.decode, service.call(OBJECT_PATHS.address, upload, { user }))
    const stored = service.ask(`PUT ${path}`, { isUnsigned: true, body: 'bird', fields: { origin: 'http://a' } })
    assert.equal(stored.outcome, writers.includes(user) ? '200' : '403 AccessDenied')
    const key = keyOf(service, user)
    for (const [line, allowed, sent] of requests)
      assert.match(
        service.ask(line, { ...sent, key }).outcome,
        allowed.includes(user) ? /^2/ : /^403 AccessDenied/,
        `${user} ${line}`,
      )
  }
  const key = keyOf(start, 'writer')
  const many = start.must('POST /photos?delete', {
    key,
    body: '<Delete><Quiet>true</Quiet><Object><Key>a</Key><VersionId>a</VersionId></Object></Delete>',
  })
  assert.deepEqual(textsIn(many, 'Error/Code'), ['AccessDenied'])
  start.must('PUT /films')
  start.entries('allow', { name: 'films', user: 'writer', right: READWRITE })
  assert.equal(start.ask('DELETE /films', { key }).outcome, '403 AccessDenied')
  start.entries('deleteKey', { name: key })
  assert.equal(start.ask('PUT /films', { key }).outcome, '403 InvalidAccessKeyId')
})

test('users create, list and revoke only their own access keys, which stop working when the user is deleted', () => {
  const service = withUsers()
  const [own, other] = [keyOf(service, 'reader'), service.entries('createKey', { user: 'writer' }, 'admin')[0]]
  assert.deepEqual([other?.user, other?.secret], ['writer', `secret of ${other?.name}`])
  const seenBy = (user: string): readonly string[] => service.entries('listKeys', {}, user).map((one) => one.user)
  assert.deepEqual([seenBy('admin'), seenBy('reader')], [['', 'writer', 'reader'], ['reader']])
  assert.equal(refusalOf(service, OBJECT_PATHS.createKey, { user: 'writer' }, 'reader'), 'permission-denied')
  assert.deepEqual(
    [service.key, other?.name, own].map((name) => refusalOf(service, OBJECT_PATHS.deleteKey, { name }, 'reader')),
    ['permission-denied', 'permission-denied', 'ok'],
  )
  assert.deepEqual(seenBy('root'), ['', 'writer'])
  const outcome = (): string => service.ask('GET /photos', { key: other?.name ?? '' }).outcome
  service.onRequest = () => void (service.users = ['admin'])
  assert.equal(service.ask('PUT /photos/a/cat', { key: other?.name ?? '' }).outcome, '503 ServiceUnavailable')
  service.onRequest = () => {}
  service.users = []
  assert.equal(outcome(), '503 ServiceUnavailable')
  service.users = [undefined, 'reader']
  assert.deepEqual([outcome(), seenBy('root')], ['403 InvalidAccessKeyId', ['']])
  assert.deepEqual(
    service.entries('listUsers', { name: 'photos' }).map(({ name }) => name),
    ['reader'],
  )
})

test('an access key created before auth was enabled is rejected afterwards', () => {
  const service = Service.withBucket()
  assert.equal(refusalOf(service, OBJECT_PATHS.createKey, { user: 'ann' }), 'invalid-request')
  const made = (sequence: string): string => {
    const told = service.call(OBJECT_PATHS.createKey, EMPTY, { 'skein-session': 'a', 'skein-seq': sequence })
    return answerOf(wire.OBJECT_ADMIN_RESPONSE.decode, told).entries[0]?.name ?? ''
  }
  assert.equal(new Set(['1', '1', '2'].map(made)).size, 2)
  assert.equal(refusalOf(service, OBJECT_PATHS.deleteKey, { name: made('1') }), 'ok')
  assert.equal(service.entries('listKeys').length, 2)
  service.users = []
  assert.equal(service.ask('GET /photos').outcome, '403 AccessDenied')
})

test('grants are added, changed and revoked, and deleted with their bucket', () => {
  const service = withUsers()
  const rights = (name: string): string =>
    service
      .entries('listUsers', { name })
      .map((one) => `${one.name} ${one.right}`)
      .join()
  assert.equal(rights('photos'), 'reader 1,writer 3')
  for (const [name, user, right] of [
    ['photos', 'reader', WRITE],
    ['photos', 'reader', 9],
    ['photos', 'stranger', 0],
    ['photos', 'nobody', 0],
    ['photos', 'nobody', READ],
    ['films', 'reader', READ],
  ])
    assert.equal(refusalOf(service, OBJECT_PATHS.allow, { name, user, right }), 'invalid-request')
  assert.equal(refusalOf(service, OBJECT_PATHS.listUsers, { name: 'films' }), 'invalid-request')
  service.entries('allow', { name: 'photos', user: 'reader', right: 0 })
  service.entries('allow', { name: 'photos', user: 'writer', right: READ })
  assert.equal(rights('photos'), 'writer 1')
  service.must('DELETE /photos/a/cat')
  assert.equal(service.ask('DELETE /photos').outcome, '409 BucketNotEmpty')
  for (const id of service.must('GET /photos?versions').text.match(/(?<=<VersionId>)\w+/g) ?? [])
    service.must(`DELETE /photos/a/cat?versionId=${id}`)
  service.must('DELETE /photos')
  service.must('PUT /photos')
  assert.deepEqual([rights('photos'), service.must('PUT /photos/cat').fields['x-amz-version-id']], ['', undefined])
})

test('enabling versioning adds a lifecycle rule for noncurrent versions, and keeps other rules', () => {
  const service = Service.withBucket()
  const keep = (act: string, days = 0, bucket = 'photos'): string => {
    const told = service.call(OBJECT_PATHS.keep, wire.VERSIONING_REQUEST.encode({ bucket, act, days }))
    if (typeof told === 'string') return told
    const response = valueOf(wire.VERSIONING_RESPONSE.decode(told))
    return `${response.state} ${response.days}`
  }
  for (const told of [
    keep('on', 0),
    keep('on', 36_501),
    keep('other', 1),
    ...['on', 'off', 'show'].map((act) => keep(act, 1, 'films')),
  ])
    assert.equal(told, 'invalid-request')
  assert.deepEqual([keep('show'), service.space.under('r/')], ['never 0', []])
  const body = '<LifecycleConfiguration><Rule><ID>other</ID><Status>Disabled</Status></Rule></LifecycleConfiguration>'
  let questions = 0
  service.onRequest = () =>
    void (++questions === 3 && new Service(service, service.space).must('PUT /photos?lifecycle', { body }))
  assert.deepEqual([keep('on', 1), keep('on', 36_500), keep('off')], ['on 1', 'on 36500', 'off 36500'])
  const rules = service.must('GET /photos?lifecycle')
  assert.deepEqual(textsIn(rules, 'Rule/ID'), ['other', 'skein-versions'])
  assert.deepEqual(textsIn(rules, 'Rule/Expiration/ExpiredObjectDeleteMarker'), ['true'])
})

test('undelete paginates, removes many delete markers, and respects its prefix and time window', () => {
  const start = Service.withBucket()
  const undelete = (service: Service, asked: object): readonly string[] => {
    const keys: string[] = []
    let after = EMPTY
    do {
      const told = service.call(OBJECT_PATHS.undelete, wire.UNDELETE_REQUEST.encode({ ...UNDELETE, ...asked, after }))
      const page = answerOf(wire.UNDELETE_RESPONSE.decode, told)
      keys.push(...page.keys.map((key) => text(key)))
      after = page.next
    } while (after.length > 0)
    return keys
  }
  assert.equal(start.call(OBJECT_PATHS.undelete, wire.UNDELETE_REQUEST.encode(UNDELETE)), 'invalid-request')
  const names = Array.from({ length: 102 }, (_, i) => `b/${100 + i}`)
  for (const name of ['a', 'b/old', ...names]) start.must(`PUT /photos/${name}`)
  start.must('PUT /photos?versioning', versioningBody('Enabled'))
  start.pass(1)
  start.must('DELETE /photos/b/old')
  start.pass(1_001)
  for (const name of ['a', ...names, ...[...names, ...names.slice(70)].flatMap(() => ['b/100', 'b/none'])])
    start.must(`DELETE /photos/${name}`)
  // Slow reads make pages shorter.
  for (const takesMs of [0, 500]) {
    const service = new Service(start)
    service.onRequest = () => void ((service.nowMs += takesMs), (service.offsetMs -= takesMs))
    assert.deepEqual(undelete(service, { prefix: utf8('b/'), isDryRun: true }), names)
    assert.deepEqual(undelete(service, { prefix: utf8('b/') }), names)
    assert.deepEqual(textsIn(service.must('GET /photos'), 'Contents/Key'), names)
    assert.deepEqual(service.space.under('v/photos/b/1'), [])
  }
})

test('users browse and measure prefixes page by page, and get a one-minute download URL', () => {
  const service = Service.withBucket()
  for (const name of ['a/1', 'a/b/2', 'a/b/3', 'a/c%20%C3%A4', 'b'])
    service.must(`PUT /photos/${name}`, { body: 'cat' })
  const prefix = utf8('a/')
  const list = (after: string, most: number): readonly string[] => {
    const asked = wire.LIST_OBJECTS_REQUEST.encode({ ...PLACE, prefix, after: utf8(after), most })
    const { entries, next } = answerOf(wire.LIST_OBJECTS_RESPONSE.decode, service.call(OBJECT_PATHS.list, asked))
    return [...entries.map((one) => `${text(one.name)} ${one.sizeBytes} ${one.modifiedMs > 0}`), text(next)]
  }
  assert.deepEqual(
    [list('', 2), list('a/b/', 0)],
    [
      ['a/1 3 true', 'a/b/ 0 false', 'a/b/'],
      ['a/c ä 3 true', ''],
    ],
  )
  const [head] = service.space.under('o/')
  for (let i = 0; i < 1_000; i++) service.plant(utf8(`o/photos/a/${1_000 + i}`), head?.[1] ?? EMPTY)
  assert.deepEqual([list('', 0).length, list('', 5_000).length], [1_001, 1_001])
  const measure = (after: string): readonly unknown[] => {
    const asked = wire.MEASURE_REQUEST.encode({ ...PLACE, prefix, after: utf8(after) })
    const { files, sizeBytes, next } = answerOf(wire.MEASURE_RESPONSE.decode, service.call(OBJECT_PATHS.measure, asked))
    return [files, sizeBytes, text(next)]
  }
  assert.deepEqual(measure(''), [1_004, 3_012, ''])
  service.onRequest = () => void (service.nowMs += 1_000)
  assert.deepEqual(
    [measure(''), measure('a/1998')],
    [
      [1_000, 3_000, 'a/1998'],
      [4, 12, ''],
    ],
  )
  service.onRequest = () => {}
  const asked = wire.PRESIGN_REQUEST.encode({ bucket: 'photos', key: utf8('a/c ä'), host: HOST, uploadOrigin: '' })
  const line = `GET ${answerOf(wire.PRESIGN_RESPONSE.decode, service.call(OBJECT_PATHS.address, asked)).path}`
  service.pass(60_000)
  const { fields } = service.must(line, { isUnsigned: true })
  assert.deepEqual(
    [fields['content-type'], fields['content-disposition']],
    ['application/octet-stream', "attachment; filename*=UTF-8''c%20%C3%A4"],
  )
  service.pass(1)
  assert.equal(service.ask(line, { isUnsigned: true }).outcome, '403 AccessDenied')
})

test('a presigned upload works only for its object and from its origin', () => {
  const service = Service.withBucket()
  const origin = `http://${HOST}`
  const presign = (key: string): Uint8Array | string =>
    service.call(
      OBJECT_PATHS.address,
      wire.PRESIGN_REQUEST.encode({ bucket: 'photos', key: utf8(key), host: HOST, uploadOrigin: origin }),
    )
  const { path, isUpload } = answerOf(wire.PRESIGN_RESPONSE.decode, presign('cat'))
  const send = (line: string, fields: Readonly<Record<string, string>>): string =>
    service.ask(line, { isUnsigned: true, body: 'meow', fields }).outcome
  assert.ok(isUpload)
  assert.match(send(`PUT ${path}`, { origin: 'http://elsewhere.example' }), /^403/)
  assert.match(send(`PUT ${path}`, {}), /^40[03]/)
  assert.match(send(`PUT ${path.replace('/cat', '/dog')}`, { origin }), /^403/)
  assert.match(service.ask('GET /photos/cat').outcome, /^404/)
  assert.match(send(`PUT ${path}`, { origin }), /^200/)
  assert.equal(service.must('GET /photos/cat').text, 'meow')
  assert.equal(presign(''), 'invalid-request')
})

const versionsOf = (service: Service, key: string, after = '', user = 'root'): Uint8Array | string =>
  service.call(
    OBJECT_PATHS.objectVersions,
    wire.OBJECT_VERSIONS_REQUEST.encode({ bucket: 'photos', key: utf8(key), after, most: 2 }),
    { user },
  )
const deletion = (service: Service, key: string, { user = 'root', ifMatch = '', bucket = 'photos' } = {}): string =>
  codeOf(
    service.call(OBJECT_PATHS.deleteObject, wire.DELETE_OBJECT_REQUEST.encode({ bucket, key: utf8(key), ifMatch }), {
      user,
    }),
  )

test('an object’s versions are listed in pages, without those of longer keys', () => {
  const service = Service.withBucket()
  service.must('PUT /photos/cat', { body: '1' })
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  for (const key of ['cat%00', 'cat.png', 'cat/a']) service.must(`PUT /photos/${key}`, { body: 'another' })
  service.must('PUT /photos/cat', { body: '22' })
  service.must('DELETE /photos/cat')
  service.must('PUT /photos/cat', { body: '333', fields: { 'content-type': 'image/png' } })
  const first = answerOf(wire.OBJECT_VERSIONS_RESPONSE.decode, versionsOf(service, 'cat'))
  const second = answerOf(wire.OBJECT_VERSIONS_RESPONSE.decode, versionsOf(service, 'cat', first.next))
  const all = [...first.versions, ...second.versions]
  assert.deepEqual(
    all.map(({ isDeleteMarker, sizeBytes, isLatest }) => [isDeleteMarker ? 'marker' : sizeBytes, isLatest]),
    [
      [3, true],
      ['marker', false],
      [2, false],
      [1, false],
    ],
  )
  assert.deepEqual([second.next, all[3]?.version], ['', 'null'])
  assert.deepEqual(
    all[0]?.headers.map(({ name, value }) => [name, text(value)]),
    [['content-type', 'image/png']],
  )
  assert.deepEqual(answerOf(wire.OBJECT_VERSIONS_RESPONSE.decode, versionsOf(service, 'ca')), {
    versions: [],
    next: '',
  })
  assert.equal(versionsOf(service, 'cat', 'no token'), 'invalid-request')
})

test('an object is deleted only by a writer, and only if it is the one that was seen', () => {
  const service = withUsers()
  for (const user of ['stranger', 'unnumbered'])
    assert.equal(versionsOf(service, 'a/cat', '', user), 'permission-denied')
  const [seen] = answerOf(wire.OBJECT_VERSIONS_RESPONSE.decode, versionsOf(service, 'a/cat', '', 'reader')).versions
  for (const user of ['reader', 'stranger', 'unnumbered'])
    assert.equal(deletion(service, 'a/cat', { user }), 'permission-denied', user)
  assert.equal(deletion(service, 'cat', { bucket: 'photos/a' }), 'invalid-request')
  assert.equal(deletion(service, ''), 'invalid-request')
  assert.equal(deletion(service, 'a/cat', { ifMatch: 'another' }), 'invalid-request')
  service.must('GET /photos/a/cat')
  assert.equal(deletion(service, 'a/cat', { user: 'writer', ifMatch: seen?.etag ?? assert.fail() }), 'ok')
  assert.match(service.ask('GET /photos/a/cat').outcome, /^404/)
  service.must(`GET /photos/a/cat?versionId=${seen?.version}`)
})

test('a presigned link has the lifetime, version and content type that were asked for', () => {
  const service = withUsers()
  const [old] = answerOf(wire.OBJECT_VERSIONS_RESPONSE.decode, versionsOf(service, 'a/cat')).versions
  service.must('PUT /photos/a/cat', { body: 'kitten', fields: { 'content-type': 'text/html' } })
  const presign = (more: Partial<wire.PresignRequest>): Uint8Array | string =>
    service.call(
      OBJECT_PATHS.address,
      wire.PRESIGN_REQUEST.encode({ bucket: 'photos', key: utf8('a/cat'), host: HOST, uploadOrigin: '', ...more }),
    )
  const lineOf = (more: Partial<wire.PresignRequest>): string =>
    `GET ${answerOf(wire.PRESIGN_RESPONSE.decode, presign(more)).path}`
  const ofOld = service.must(lineOf({ version: old?.version ?? assert.fail() }), { isUnsigned: true })
  assert.equal(ofOld.fields['x-amz-version-id'], old?.version)
  const line = lineOf({ validSeconds: 120, isInline: true })
  service.pass(120_000)
  const { fields } = service.must(line, { isUnsigned: true })
  assert.deepEqual([fields['content-type'], fields['content-disposition']], ['text/html', undefined])
  assert.match(fields['content-security-policy'] ?? '', /^sandbox /)
  service.pass(1)
  assert.equal(service.ask(line, { isUnsigned: true }).outcome, '403 AccessDenied')
  for (const more of [
    { validSeconds: 604_801 },
    { validSeconds: 61, uploadOrigin: 'http://a' },
    { validSeconds: 61, key: EMPTY },
  ])
    assert.equal(presign(more), 'invalid-request')
})

test('a lagging server catches up before it refuses a user that it does not know', () => {
  const service = withUsers()
  const key = keyOf(service, 'reader')
  service.leadersUsers = service.users
  const whileLagging = <T>(request: () => T): T => {
    service.users = ['writer']
    return request()
  }
  assert.equal(
    whileLagging(() => service.ask('GET /photos/a/cat', { key }).outcome),
    '200',
  )
  assert.deepEqual(
    whileLagging(() => service.entries('listBuckets', {}, 'reader').map(({ name }) => name)),
    ['photos'],
  )
  assert.equal(
    whileLagging(() => refusalOf(service, OBJECT_PATHS.allow, { name: 'photos', user: 'reader' })),
    'ok',
  )
})

test('a lagging server that cannot catch up does not claim that a user has no grant', () => {
  const service = withUsers()
  service.users = ['writer']
  service.failures.learn = failure('no-leader', 'there is no leader')
  assert.equal(refusalOf(service, OBJECT_PATHS.allow, { name: 'photos', user: 'reader' }), 'no-leader')
})

test('one call deletes many objects in few transactions, with the caller’s permission', () => {
  const service = Service.withBucket(['ann'])
  const keys = Array.from({ length: 70 }, (_, at) => `é${at}`)
  for (const key of [...keys, 'kept']) service.must(`PUT /photos/${encodeURIComponent(key)}`, { body: 'meow' })
  const remove = (some: readonly string[], user: string = 'root', bucket: string = 'photos') =>
    service.call(OBJECT_PATHS.deleteObjects, wire.DELETE_OBJECTS_REQUEST.encode({ bucket, keys: some }), { user })
  service.entries('allow', { name: 'photos', user: 'ann', right: 1 })
  assert.equal(remove(keys, 'ann'), 'permission-denied')
  for (const invalid of [[], ['kept', ''], Array.from({ length: 1_001 }, () => 'kept')])
    assert.equal(remove(invalid), 'invalid-request')
  assert.equal(remove(['b'], 'root', 'photos/a'), 'invalid-request')
  const before = service.store.revision()
  assert.equal(remove(keys).length, 0)
  assert.equal(service.store.revision() - before, 3)
  assert.deepEqual(
    service.space.under('o/').map(([key]) => key),
    ['o/photos/kept'],
  )
})
