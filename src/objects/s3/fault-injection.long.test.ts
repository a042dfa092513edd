/** Runs every S3 operation and admin RPC under lost metadata responses, corrupt records and concurrent writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, failure, fromLatin1, text, toHex, utf8 } from '../../platform/base/index.ts'
import { decodeObjectHead, encodeBucket, encodeCreation, encodeObjectHead, VERSIONING } from '../metadata/index.ts'
import * as wire from '../../protocol/wire/index.ts'
import { type TestRequest, Service, versioningBody, textsIn, valueOf } from './service.testkit.ts'

const { OBJECT_PATHS, OBJECT_BACKUP_PATHS } = wire
const MODES = ['never', 'Enabled', 'Suspended'] as const
const LONG = 'a content in a blob'
const HOLD = 'a'.repeat(32)
const RULE = '<Rule><ID>a</ID><Status>Enabled</Status><Expiration><Days>9</Days></Expiration></Rule>'
const RULES = `<LifecycleConfiguration>${RULE}</LifecycleConfiguration>`

/** Runs a request and returns its outcome. Retries share an invocation id, as with AWS SDKs. */
type Act = (service: Service) => string
type Acts = Readonly<Record<string, Act>>

/** Sets up a bucket with a large, a small and a deleted object, an upload, lifecycle rules and a read-only user. */
function begin(mode: (typeof MODES)[number]): { readonly start: Service; readonly racing: Acts; readonly all: Acts } {
  const start = Service.withBucket(['ann'])
  const { etag: firstTag = '' } = start.must('PUT /photos/cat', { body: `${LONG}, the first` }).fields
  if (mode !== 'never') start.must('PUT /photos?versioning', versioningBody('Enabled'))
  const { 'x-amz-version-id': older = 'null' } = start.must('PUT /photos/cat', { body: `${LONG}, the second` }).fields
  const { 'x-amz-version-id': newest = 'null', etag = '' } = start.must('PUT /photos/cat', { body: LONG }).fields
  for (const name of ['dog', 'gone']) start.must(`PUT /photos/${name}`, { body: name })
  for (let i = 0; i < 2; i++) start.must('DELETE /photos/gone')
  if (mode === 'Suspended') start.must('PUT /photos?versioning', versioningBody(mode))
  const upload = `/photos/cat?uploadId=${textsIn(start.must('POST /photos/cat?uploads'), 'UploadId').join()}`
  const { etag: partTag } = start.must(`PUT ${upload}&partNumber=1`, { body: 'part' }).fields
  start.must('PUT /photos?lifecycle', { body: RULES })
  start.must('PUT /empty')
  start.must('POST /empty/a?uploads')
  start.entries('allow', { name: 'photos', user: 'ann', right: 1 })
  const reader = start.entries('createKey', { user: 'ann' })[0]?.name ?? ''
  start.call(OBJECT_BACKUP_PATHS.hold, wire.encodePinRequest({ id: HOLD, act: 'begin' }))
  let count = 0
  const s3 = (line: string, sent: TestRequest = {}): Act => {
    const fields = { 'amz-sdk-invocation-id': `${count++}`, ...sent.fields }
    return (service) => service.ask(line, { ...sent, fields }).outcome
  }
  const from = (source: string, more = {}): TestRequest => ({ fields: { 'x-amz-copy-source': source, ...more } })
  const parts = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${partTag}</ETag></Part></CompleteMultipartUpload>`
  const racing: Acts = {
    'a short write': s3('PUT /photos/cat', { body: 'short' }),
    'a long write': s3('PUT /photos/cat', { body: `another ${LONG}` }),
    'a write under a condition': s3('PUT /photos/cat', { body: `third ${LONG}`, fields: { 'if-match': etag } }),
    'a deletion': s3('DELETE /photos/cat'),
    'a deletion of the newest version': s3(`DELETE /photos/cat?versionId=${newest}`),
    'a deletion of an older version': s3(`DELETE /photos/cat?versionId=${older}`),
    'a deletion of the null version': s3('DELETE /photos/cat?versionId=null'),
    'a deletion of many': s3('POST /photos?delete', { body: '<Delete><Object><Key>cat</Key></Object></Delete>' }),
    'the end of an upload': s3(`POST ${upload}`, { body: parts }),
    'another part': s3(`PUT ${upload}&partNumber=1`, { body: 'other part' }),
    'an abort': s3(`DELETE ${upload}`),
    'a switch': s3('PUT /photos?versioning', versioningBody(mode === 'Enabled' ? 'Suspended' : 'Enabled')),
  }
  const reads = ['/', '/photos', '/photos/dog', '/photos/cat?versionId=null', `/photos/cat?versionId=${older}`, upload]
  const settings = ['location', 'versioning', 'versions&delimiter=o&max-keys=9', 'lifecycle', 'uploads', 'acl']
  const requests: Acts = {
    ...Object.fromEntries([...reads, ...settings.map((one) => `/photos?${one}`)].map((one) => [one, s3(`GET ${one}`)])),
    'the buckets of a user': s3('GET /', { key: reader }),
    'a bucket that a user has': s3('PUT /photos', { key: reader }),
    'a bucket in the host': s3('GET /cat', { fields: { host: 'photos.files.test' } }),
    attributes: s3('GET /photos/cat?attributes', { fields: { 'x-amz-object-attributes': 'ETag' } }),
    'a write that waits': s3('PUT /photos/new', {
      body: LONG,
      fields: { expect: '100-continue', 'if-none-match': '*' },
    }),
    'a write that fails': s3('PUT /photos/cat', { body: LONG, fields: { 'if-match': firstTag } }),
    'a copy': s3('PUT /photos/new', from('/photos/cat')),
    'new metadata': s3('PUT /photos/cat', from('/photos/cat', { 'x-amz-metadata-directive': 'REPLACE' })),
    'a copied part': s3(`PUT ${upload}&partNumber=2`, from('/photos/cat')),
    'a new upload': s3('POST /photos/new?uploads'),
    'a new bucket': s3('PUT /films'),
    'a bucket that exists': s3('PUT /photos'),
    'the end of a bucket': s3('DELETE /empty'),
    'new rules': s3('PUT /photos?lifecycle', { body: RULES.replace('9', '8') }),
    'no rules': s3('DELETE /photos?lifecycle'),
  }
  return { start, racing, all: { ...racing, ...requests, ...callsOf(reader) } }
}

const named = (name: string, user = '', right = 0): Uint8Array =>
  wire.OBJECT_ADMIN_REQUEST.encode({ name, user, right })
const PLACE = { bucket: 'photos', prefix: EMPTY, after: EMPTY }
const SAVED = {
  hold: HOLD,
  file: HOLD,
  bucket: 'photos',
  key: utf8('cat'),
  content: utf8('saved'),
  blobs: EMPTY,
  replaces: true,
  isOld: false,
  asks: false,
  head: encodeObjectHead({ sizeBytes: 5, etag: 'saved', modifiedMs: 1, fields: [], invocation: '' }),
}
const RECORD = encodeBucket({ createdMs: 1, versions: VERSIONING.on })
const BUCKET = { bucket: 'saved', record: RECORD, readers: ['ann'], writers: [], opens: false }

function callsOf(key: string): Acts {
  const messages: readonly (readonly [string, Uint8Array])[] = [
    [OBJECT_PATHS.createBucket, named('films')],
    [OBJECT_PATHS.deleteBucket, named('empty')],
    [OBJECT_PATHS.listBuckets, named('')],
    [OBJECT_PATHS.createKey, named('', 'ann')],
    [OBJECT_PATHS.deleteKey, named(key)],
    [OBJECT_PATHS.listKeys, named('')],
    [OBJECT_PATHS.allow, named('photos', 'ann', 3)],
    [OBJECT_PATHS.allow, named('photos', 'ann', 0)],
    [OBJECT_PATHS.listUsers, named('photos')],
    ...['on', 'off'].map(
      (act) => [OBJECT_PATHS.keep, wire.VERSIONING_REQUEST.encode({ ...PLACE, act, days: 3 })] as const,
    ),
    [
      OBJECT_PATHS.undelete,
      wire.UNDELETE_REQUEST.encode({
        ...PLACE,
        withinMs: 9,
        isDryRun: false,
        withExpired: false,
        keepsPrivate: false,
        isExact: false,
      }),
    ],
    [OBJECT_PATHS.list, wire.LIST_OBJECTS_REQUEST.encode({ ...PLACE, most: 0 })],
    [OBJECT_PATHS.measure, wire.MEASURE_REQUEST.encode(PLACE)],
    [OBJECT_BACKUP_PATHS.hold, wire.encodePinRequest({ id: 'b'.repeat(32), act: 'begin' })],
    [OBJECT_BACKUP_PATHS.hold, wire.encodePinRequest({ id: HOLD, act: 'end' })],
    [OBJECT_BACKUP_PATHS.noteBackup, EMPTY],
    ...[{}, { asks: true }, { isOld: true }].map(
      (wish) => [OBJECT_BACKUP_PATHS.restoreFile, wire.RESTORE_OBJECT_REQUEST.encode({ ...SAVED, ...wish })] as const,
    ),
    [OBJECT_BACKUP_PATHS.restoreBucket, wire.encodeRestoreBucketRequest(BUCKET)],
    [OBJECT_BACKUP_PATHS.restoreBucket, wire.encodeRestoreBucketRequest({ ...BUCKET, opens: true })],
    [
      OBJECT_BACKUP_PATHS.restoreKey,
      wire.RESTORE_KEY_REQUEST.encode({ id: key, record: encodeCreation({ createdMs: 1 }), user: 'ann' }),
    ],
  ]
  const actOf = (path: string, message: Uint8Array) => (service: Service) => {
    const told = service.call(path, message, { 'skein-session': 'a', 'skein-seq': '1' })
    return typeof told === 'string' ? told : 'ok'
  }
  return Object.fromEntries(messages.map(([path, message], at) => [`${path} ${at}`, actOf(path, message)]))
}

/** Describes the user-visible state, without random ids. */
function pictureOf(service: Service): string {
  service.checkBlobs()
  const records = service.space.under('').flatMap(([key, value]) => {
    if (/^[cg]/.test(key)) return []
    const name = key.replace(/[0-9a-f]{24,}/, '')
    if (!/^[ovz]/.test(key))
      return [`${name} ${/^[dwr]/.test(key) ? text(value) : key.startsWith('b') ? toHex(value) : ''}`]
    const { etag, isMarker, isNull } = valueOf(decodeObjectHead(value))
    return [`${name} ${etag} ${isMarker} ${isNull}`]
  })
  // A retried CreateMultipartUpload starts a second upload.
  return records.filter((one, at) => !one.startsWith('u/') || one !== records[at - 1]).join('\n')
}

/** Runs a request without faults, and returns its outcome and number of metadata requests. */
function alone(service: Service, act: Act): { readonly outcome: string; readonly questions: number } {
  let questions = 0
  service.onRequest = () => void questions++
  const outcome = act(service)
  return { outcome, questions }
}

for (const mode of MODES) {
  test(`a request whose question is lost says so or has its effect, and a repetition has it once (versions: ${mode})`, () => {
    const { start, racing, all } = begin(mode)
    for (const [name, act] of Object.entries(mode === 'Suspended' ? racing : all)) {
      const clean = new Service(start)
      const { outcome, questions } = alone(clean, act)
      const wanted = pictureOf(clean)
      assert.doesNotMatch(outcome, /^[05]|no-leader/, name)
      for (let lost = 0; lost < 2 * questions; lost++) {
        const service = new Service(start)
        let at = 0
        service.onRequest = () => (at++ === lost >> 1 ? (lost % 2 === 0 ? 'lost before' : 'lost after') : 'answered')
        const told = act(service)
        if (told !== outcome) assert.match(told, /^503 ServiceUnavailable$|^no-leader$/, `${name}, ${lost}`)
        if (told !== outcome) act(service)
        assert.equal(pictureOf(service), wanted, `${name}, ${lost}: ${told}`)
      }
    }
  })

  test(`two requests for one object through two servers end as if one had come first (versions: ${mode})`, () => {
    const { start, racing } = begin(mode)
    const acts = Object.entries(racing)
    const ends = new Map<string, string>()
    const inOrder = (first: number, second: number): string => {
      const known = ends.get(`${first} ${second}`)
      if (known !== undefined) return known
      const service = new Service(start)
      const outcomes = [first, second].map((at) => `${acts[at]?.[0]}: ${acts[at]?.[1](service)}`)
      const end = `${outcomes.sort().join()}\n${pictureOf(service)}`
      ends.set(`${first} ${second}`, end)
      return end
    }
    for (const [one, [name, act]] of acts.entries()) {
      const { questions } = alone(new Service(start), act)
      for (const [other, [otherName, otherAct]] of [...acts.entries()].filter(([at]) => at !== one))
        for (let before = 1; before < questions; before++) {
          const service = new Service(start)
          const outcomes: string[] = []
          let at = 0
          service.onRequest = () => {
            if (at++ === before) outcomes.push(`${otherName}: ${otherAct(new Service(service, service.space))}`)
          }
          outcomes.push(`${name}: ${act(service)}`)
          const end = `${outcomes.sort().join()}\n${pictureOf(service)}`
          if (end !== inOrder(one, other)) assert.equal(end, inOrder(other, one), `${otherName} within ${name}`)
        }
    }
  })
}

test('a request that reads a corrupt record completes normally or with a server error', () => {
  for (const mode of ['never', 'Enabled'] as const) {
    const { start, all } = begin(mode)
    for (const [name, act] of Object.entries(all)) {
      const read = new Set<string>()
      const clean = new Service(start)
      clean.onRecord = (key) => void (/^[olvzxup]/.test(key) && read.add(key))
      const outcome = act(clean)
      for (const key of read) {
        const service = new Service(start)
        service.plant(fromLatin1(key), Uint8Array.of(0xff))
        const told = act(service)
        if (told !== outcome) assert.match(told, /^500 InternalError$|^invalid-request$/, `${name}: ${key}`)
      }
    }
  }
})

test('a write whose client has disconnected terminates, and overwrites no newer write', () => {
  const many = '<Delete><Object><Key>cat</Key></Object></Delete>'
  for (const mode of ['never', 'Enabled'] as const)
    for (const [line, body = ''] of [
      ['PUT /photos/cat', LONG],
      ['DELETE /photos/cat'],
      ['POST /photos?delete', many],
    ]) {
      const service = Service.withBucket()
      if (mode === 'Enabled') service.must('PUT /photos?versioning', versioningBody(mode))
      service.must('PUT /photos/cat', { body: LONG })
      const { exchange, seen } = service.open(line ?? '')
      service.onRequest = () => {
        service.onRequest = () => {}
        exchange.onCancel()
        new Service(service, service.space).must('PUT /photos/cat', { body: 'newer' })
      }
      exchange.onBody(utf8(body))
      exchange.onBodyEnd()
      service.settle()
      // The request must still get a response, because that releases its body's memory.
      assert.deepEqual([service.must('GET /photos/cat').text, seen.heads.length], ['newer', 1], `${mode}: ${line}`)
      service.checkBlobs()
    }
})

test('a malformed RPC message is rejected and changes nothing', () => {
  const { start } = begin('Enabled')
  const before = start.space.under('')
  for (const path of start.files.unary.keys())
    if (path !== OBJECT_BACKUP_PATHS.noteBackup)
      assert.equal(typeof start.call(path, Uint8Array.of(0xff)), 'string', path)
  assert.deepEqual(start.space.under(''), before)
})

test('a request fails without effect if a server dependency is unavailable', () => {
  const { start, all } = begin('Enabled')
  const before = start.space.under('')
  const refused = (what: keyof Service['failures']): readonly string[] => {
    const names = Object.entries(all).flatMap(([name, act]) => {
      const service = new Service(start)
      service.failures[what] = failure('no-leader', 'nobody leads')
      if (!/^503|^no-leader/.test(act(service))) return []
      assert.deepEqual(service.space.under(''), before, name)
      return [name.replace(/^\/skein.*\/(\w+) \d+$/, '$1')]
    })
    return [...new Set(names)]
  }
  assert.deepEqual(refused('prepare'), ['CreateBucket', 'CreateKey', 'NoteBackup', 'RestoreBucket', 'RestoreKey'])
  assert.deepEqual(refused('number'), ['CreateKey', 'Allow', 'RestoreBucket'])
  assert.deepEqual(
    refused('learn'),
    Object.keys(all).filter((name) => !name.startsWith('/skein')),
  )
})
