/** Tests S3 responses for objects, and the rejection of invalid requests. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { STATUS_OF } from './errors.ts'
import { HOST, type TestRequest, Service, versioningBody, textsIn } from './service.testkit.ts'
import { presignedPath, signedFields } from './signer.ts'
import { NOON_MS } from './fake-environment.testkit.ts'

const TEXT = '0123456789'
const digest = (name: string, body: string, as: 'hex' | 'base64'): string => createHash(name).update(body).digest(as)
const TAG = `"${digest('md5', TEXT, 'hex')}"`
const dateOf = (seconds: number): string => new Date(NOON_MS + seconds * 1_000).toUTCString()

function withCat(fields: TestRequest['fields'] = {}): Service {
  const service = Service.withBucket()
  service.pass(999)
  service.must('PUT /photos/cat', { body: TEXT, fields })
  return service
}

test('range reads of inline and blob objects return the right bytes and Content-Range', () => {
  const service = Service.withBucket()
  const borders = ['', 0, 1, 3, 4, 9, 10]
  for (const body of ['', '0123', TEXT]) {
    service.must('PUT /photos/cat', { body })
    for (const [first, last] of borders.flatMap((one) => borders.map((other) => [one, other] as const))) {
      const heard = service.ask('GET /photos/cat', { fields: { range: `bytes=${first}-${last}` } })
      const from = first === '' ? Math.max(0, body.length - Number(last)) : Number(first)
      const wanted = body.slice(from, first === '' || last === '' ? undefined : Number(last) + 1)
      const isIgnored = first === '' ? last === '' || (body === '' && last !== 0) : last !== '' && last < first
      const told = [heard.outcome, heard.fields['content-range'], heard.text]
      if (isIgnored) assert.deepEqual(told, ['200', undefined, body])
      else if (wanted === '') assert.equal(heard.outcome, '416 InvalidRange')
      else assert.deepEqual(told, ['206', `bytes ${from}-${from + wanted.length - 1}/${body.length}`, wanted])
    }
  }
})

test('read and copy source preconditions are evaluated in RFC 9110 order', () => {
  const service = withCat({ 'x-amz-checksum-sha1': digest('sha1', TEXT, 'base64') })
  for (const [fields, status] of [
    [{ 'if-modified-since': dateOf(-1) }, 200],
    [{ 'if-modified-since': dateOf(0) }, 304],
    [{ 'if-modified-since': 'yesterday' }, 200],
    [{ 'if-modified-since': dateOf(9), 'if-none-match': '"other"' }, 200],
    [{ 'if-modified-since': dateOf(-9), 'if-none-match': `"other", W/${TAG}` }, 304],
    [{ 'if-unmodified-since': dateOf(-1) }, 412],
    [{ 'if-unmodified-since': dateOf(0) }, 200],
    [{ 'if-unmodified-since': dateOf(-1), 'if-match': TAG }, 200],
    [{ 'if-match': '"other"', 'if-none-match': TAG }, 412],
  ] as const) {
    const heard = service.ask('GET /photos/cat', { fields: { ...fields, 'x-amz-checksum-mode': 'ENABLED' } })
    assert.equal(Number.parseInt(heard.outcome), status, JSON.stringify(fields))
    assert.equal('x-amz-checksum-sha1' in heard.fields, status === 200)
    assert.equal('content-security-policy' in heard.fields, status !== 304)
    const own = Object.entries(fields).map(([name, value]) => [`x-amz-copy-source-${name}`, value] as const)
    const copy = service.ask('PUT /photos/dog', {
      fields: { ...Object.fromEntries(own), 'x-amz-copy-source': 'photos/cat' },
    })
    assert.equal(copy.outcome, status === 200 ? '200' : '412 PreconditionFailed')
  }
  const rest = (validator: string): string =>
    service.ask('GET /photos/cat', { fields: { range: 'bytes=8-', 'if-range': validator } }).text
  assert.deepEqual([TAG, dateOf(0), `W/${TAG}`, '"other"', dateOf(1)].map(rest), ['89', '89', TEXT, TEXT, TEXT])
})

test('an object is returned with its stored headers, unless the request overrides them', () => {
  const stored = { 'content-type': 'application/pdf', 'cache-control': 'no-cache', 'x-amz-meta-empty': '' }
  const checksum = { 'x-amz-checksum-sha256': digest('sha256', TEXT, 'base64') }
  const service = withCat({ ...stored, ...checksum, 'content-encoding': 'AWS-chunked, gzip', expires: '', other: 'a' })
  const fieldsOf = (line: string, fields = {}): object => {
    const {
      'x-amz-request-id': id,
      'access-control-expose-headers': open,
      ...rest
    } = service.must(line, { fields }).fields
    assert.match(id ?? '', /^[0-9A-F]{16}$/)
    assert.match(open ?? '', /etag.*x-amz-request-id/)
    return rest
  }
  const usual = {
    ...stored,
    'content-encoding': 'gzip',
    'content-length': '10',
    'accept-ranges': 'bytes',
    etag: TAG,
    'last-modified': dateOf(0),
    date: dateOf(0),
    'access-control-allow-origin': '*',
  }
  for (const method of ['GET', 'HEAD']) assert.deepEqual(fieldsOf(`${method} /photos/cat`), usual)
  const mode = { 'x-amz-checksum-mode': 'enabled' }
  assert.deepEqual(fieldsOf('GET /photos/cat', mode), { ...usual, ...checksum, 'x-amz-checksum-type': 'FULL_OBJECT' })
  assert.ok(!('x-amz-checksum-sha256' in fieldsOf('GET /photos/cat', { ...mode, range: 'bytes=1-' })))
  assert.deepEqual(fieldsOf('GET /photos/cat?response-cache-control=a&response-expires=b+c&response-content-type=d'), {
    ...usual,
    'cache-control': 'a',
    expires: 'b c',
    'content-type': 'd',
    'content-security-policy': 'sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads',
  })
  service.must('PUT /photos/dog', { fields: { 'x-amz-copy-source': '/photos/cat', 'x-amz-meta-new': 'a' } })
  assert.deepEqual(fieldsOf('GET /photos/dog', mode), fieldsOf('GET /photos/cat', mode))
  const listed = service.must('GET /photos?metadata=true&prefix=c').text
  assert.match(listed, /gzip<\/content-encoding><\/UserM/)
  assert.match(listed, /<X-Amz-Meta-Empty>/)
})

test('an invalid request gets its error code, changes nothing and leaks no blob', () => {
  const service = withCat()
  const metadata = (sizeBytes: number): TestRequest['fields'] => ({ 'x-amz-meta-a': 'a'.repeat(sizeBytes - 12) })
  const copy = { 'x-amz-copy-source': '/photos/cat' }
  const deleting = (inner: string): TestRequest => ({ body: `<Delete>${inner}</Delete>` })
  const key = '<Object><Key>cat</Key></Object>'
  service.must('PUT /photos/full', { fields: metadata(8192) ?? {} })
  service.must('POST /photos?delete', deleting(key.replace('cat', 'dog').repeat(1000)))
  const before = service.space.under('')
  for (const [line, outcome, sent = {}] of [
    ['PUT /photos/cat', '400 MetadataTooLarge', { body: TEXT, fields: metadata(8193) }],
    ['PUT /photos/dog', '400 MetadataTooLarge', { fields: { ...copy, ...metadata(8193) } }],
    ['POST /photos/dog?uploads', '400 MetadataTooLarge', { fields: metadata(8193) }],
    ['POST /photos/dog?uploads', '400 InvalidRequest', { fields: { 'x-amz-checksum-algorithm': 'MD4' } }],
    ['PUT /photos/cat', '400 BadDigest', { body: TEXT, fields: { 'content-md5': digest('md5', '', 'base64') } }],
    ['PUT /photos/cat', '400 InvalidDigest', { body: TEXT, fields: { 'content-md5': 'AAAA' } }],
    ['PUT /photos/cat', '400 BadDigest', { body: TEXT, fields: { 'x-amz-checksum-crc32c': 'AAAAAA==' } }],
    ['PUT /photos/cat?x-amz-tagging=a', '501 NotImplemented'],
    ['PUT /photos/cat', '501 NotImplemented', { fields: { 'x-amz-acl': 'public-read' } }],
    ['PUT /photos/cat?x-amz-meta-a=%0A', '400 InvalidArgument'],
    ['PUT /photos/cat?x-amz-meta-%3A=a', '400 InvalidArgument'],
    ['GET /photos/cat?response-expires=%0D', '400 InvalidArgument'],
    ['PUT /photos/%FF', '400 InvalidArgument'],
    ['PUT /photos/dog', '400 InvalidArgument', { fields: { 'x-amz-copy-source': '/photos/%FF' } }],
    [`PUT /photos/${'a'.repeat(1025)}`, '400 KeyTooLongError'],
    ['PUT /Photos', '400 InvalidBucketName'],
    ['PUT /films', '400 EntityTooLarge', { body: new Uint8Array(65_537) }],
    ['POST /photos?delete', '400 EntityTooLarge', { fields: { 'content-length': '2097153' } }],
    ['POST /photos/cat?uploadId=a', '400 EntityTooLarge', { fields: { 'content-length': '2097153' } }],
    ['GET /photos/cat', '400 EntityTooLarge', { fields: { 'content-length': '65537' } }],
    ['DELETE /photos', '409 BucketNotEmpty'],
    ['DELETE /films', '404 NoSuchBucket'],
    ['DELETE /photos?website', '501 NotImplemented'],
    ['DELETE /photos?x-id=DeleteObject', '404 NoSuchBucket'],
    ['DELETE /photos/cat?versionId=null', '501 NotImplemented', { fields: { 'if-match': TAG } }],
    ['GET /photos/cat?versionId=other', '404 NoSuchVersion'],
    ['GET /photos/cat?partNumber=2', '416 InvalidPartNumber'],
    ['GET /photos/cat?partNumber=0', '400 InvalidArgument'],
    ['GET /photos/cat?partNumber=1', '400 InvalidRequest', { fields: { range: 'bytes=1-' } }],
    ['GET /photos/cat?attributes', '400 InvalidArgument', { fields: { 'x-amz-object-attributes': 'ETag,Age' } }],
    ...['x-amz-max-parts', 'x-amz-part-number-marker'].map((name) => [
      'GET /photos/cat?attributes',
      '400 InvalidArgument',
      { fields: { 'x-amz-object-attributes': 'ETag', [name]: 'x' } },
    ]),
    ...['', '<Object/>', key.repeat(1001), '<'].map((one) => [
      'POST /photos?delete',
      '400 MalformedXML',
      deleting(one),
    ]),
    ['POST /photos?delete', '400 MalformedXML', { body: `<Keep>${key}</Keep>` }],
    ['POST /photos?delete', '501 NotImplemented', deleting(key.replace('</O', '<ETag>a</ETag></O'))],
    ...[versioningBody('On'), { body: '<' }, { body: '<A><Status>Enabled</Status></A>' }].map((one) => [
      'PUT /photos?versioning',
      '400 MalformedXML',
      one,
    ]),
    [
      'PUT /photos?versioning',
      '501 NotImplemented',
      {
        body: '<VersioningConfiguration><Status>Enabled</Status><MfaDelete>Enabled</MfaDelete></VersioningConfiguration>',
      },
    ],
    ['GET /photos?tagging', '404 NoSuchTagSet'],
    ['GET /photos?lifecycle', '404 NoSuchLifecycleConfiguration'],
    ['GET /photos?replication', '404 ReplicationConfigurationNotFoundError'],
    ['GET /photos?encryption', '404 ServerSideEncryptionConfigurationNotFoundError'],
    ['GET /photos?object-lock', '404 ObjectLockConfigurationNotFoundError'],
  ] as readonly (readonly [string, string, TestRequest?])[])
    assert.equal(service.ask(line, sent).outcome, outcome, line)
  assert.deepEqual([service.space.under(''), service.refusedUploads], [before, []])
  for (const [code, status] of Object.entries(STATUS_OF)) assert.ok(status >= 400 && status <= 507, code)
})

test('a body is accepted only with a valid, recent signature from an existing access key', () => {
  const service = withCat()
  const outcomeOf = ({
    id = service.key,
    secret = `secret of ${id}`,
    ms = 0,
    payload = 'UNSIGNED-PAYLOAD',
    more = {},
  }: Signing): string => {
    const request = { method: 'PUT', path: '/photos/dog', fields: new Map([['host', HOST]]) }
    const fields = Object.fromEntries(signedFields(request, { id, secret }, NOON_MS + ms, payload))
    const heard = service.ask('PUT /photos/dog', { body: TEXT, fields: { ...fields, ...more }, isUnsigned: true })
    assert.equal(service.space.under('o/').length, heard.outcome === '200' ? 2 : 1)
    return `${heard.outcome}${heard.wasAskedForBody ? '' : ', early'}`
  }
  for (const [signing, outcome] of [
    [{ secret: 'other' }, '403 SignatureDoesNotMatch, early'],
    [{ id: 'AKIAOTHER', secret: 'other' }, '403 InvalidAccessKeyId, early'],
    [{ id: 'SKEINA22222222222222' }, '403 InvalidAccessKeyId'],
    [{ ms: -901_000 }, '403 RequestTimeTooSkewed, early'],
    [{ ms: 901_000 }, '403 RequestTimeTooSkewed, early'],
    [{ more: { 'x-amz-meta-a': 'a' } }, '403 AccessDenied, early'],
    [{ more: { 'x-amz-date': 'today' } }, '403 AccessDenied, early'],
    [{ more: { authorization: 'AWS4-HMAC-SHA256 Signature=a' } }, '400 AuthorizationHeaderMalformed, early'],
    [{ payload: 'other' }, '400 InvalidArgument, early'],
    [{ payload: 'STREAMING-OTHER' }, '501 NotImplemented, early'],
    [{ payload: 'STREAMING-UNSIGNED-PAYLOAD-TRAILER' }, '400 IncompleteBody'],
    [{ payload: digest('sha256', '', 'hex') }, '400 XAmzContentSHA256Mismatch'],
    [{ payload: digest('sha256', TEXT, 'hex') }, '200'],
  ] as const)
    assert.equal(outcomeOf(signing), outcome, JSON.stringify(signing))
  const signer = { id: service.key, secret: `secret of ${service.key}` }
  const path = presignedPath({ host: HOST, path: '/photos/cat', parameters: {}, seconds: 604_801 }, signer, NOON_MS)
  assert.equal(service.ask(`GET ${path}`, { isUnsigned: true }).outcome, '400 AuthorizationQueryParametersError')
})
type Signing = { id?: string; secret?: string; ms?: number; payload?: string; more?: object }

test('large and 100-continue uploads are rejected before the body is sent', () => {
  const service = withCat({ 'amz-sdk-invocation-id': 'first' })
  const waits = { expect: '100-Continue', 'if-none-match': '*' }
  for (const [path, fields, outcome, isAsked] of [
    ['/photos/cat', waits, '412 PreconditionFailed', false],
    ['/photos/cat', { ...waits, 'amz-sdk-invocation-id': 'second' }, '412 PreconditionFailed', false],
    ['/photos/cat', { ...waits, 'amz-sdk-invocation-id': 'first' }, '200', true],
    ['/photos/dog', waits, '200', true],
    ['/photos/dog', waits, '412 PreconditionFailed', false],
    ['/films/cat', waits, '404 NoSuchBucket', false],
    ['/films/cat', { 'content-length': '1048577' }, '404 NoSuchBucket', false],
    ['/films/cat', {}, '404 NoSuchBucket', true],
    ['/films', waits, '200', true],
  ] as const) {
    const heard = service.ask(`PUT ${path}`, { body: TEXT, fields })
    assert.deepEqual([heard.outcome, heard.wasAskedForBody], [outcome, isAsked], path)
  }
  service.checkBlobs()
})

test('a virtual-hosted bucket must exist, and an unrecognized host creates and lists nothing', () => {
  const service = withCat()
  service.must('PUT /', { fields: { host: `films.${HOST}` } })
  for (const [host, line, outcome, sent] of [
    [`photos.${HOST}:7701`, 'GET /cat', '200'],
    [`photos.${HOST}`, 'PUT /photos/inner', '200', { body: TEXT }],
    [HOST, 'GET /photos/photos/inner', '200'],
    [`photos.${HOST}`, 'GET /films/cat', '400 InvalidRequest'],
    [`photos.${HOST}`, 'GET /%FF', '400 InvalidArgument'],
    [`other.${HOST}`, 'GET /films/cat', '403 InvalidAccessKeyId', { key: 'SKEINA22222222222222' }],
    ...[`other.${HOST}`, `a.${HOST}`, 'photos.elsewhere.test'].flatMap((one) => [
      [one, 'GET /photos/cat', '200'],
      [one, 'GET /', '200'],
      [one, 'GET /?list-type=2', '404 NoSuchBucket'],
      [one, 'GET /?versions', '404 NoSuchBucket'],
      [one, 'PUT /dog', '404 NoSuchBucket', { body: new Uint8Array(65_537) }],
    ]),
  ] as readonly (readonly [string, string, string, TestRequest?])[])
    assert.equal(service.ask(line, { ...sent, fields: { host } }).outcome, outcome, `${host} ${line}`)
  assert.deepEqual(textsIn(service.must('GET /'), 'Buckets/Bucket/Name'), ['films', 'photos'])
})

test('CORS preflights succeed for any origin', () => {
  const service = withCat()
  const fields = { 'access-control-request-method': 'PUT', 'access-control-request-headers': 'range,x-amz-date' }
  const told = service.must('OPTIONS /photos/cat', { fields, isUnsigned: true }).fields
  assert.deepEqual(
    ['allow-origin', 'allow-headers', 'max-age'].map((name) => told[`access-control-${name}`]),
    ['*', 'range,x-amz-date', '86400'],
  )
  const isFor = (method: string, path: string, own: object): boolean =>
    service.files.objects.isFor({ method, path, fields: new Map(Object.entries(own)) })
  const plain = { 'access-control-request-method': 'GET' }
  assert.deepEqual(
    [isFor('OPTIONS', '/a?X-Amz-Signature=a', plain), isFor('OPTIONS', '/a', plain), isFor('GET', '/a', fields)],
    [true, false, false],
  )
})

test('disk errors are reported and counted, and never look like a complete object', () => {
  const service = withCat()
  const outcomes = (disks: Service['disks']): readonly string[] => {
    service.disks = disks
    const copy = service.ask('PUT /photos/dog', { fields: { 'x-amz-copy-source': '/photos/cat' } })
    return [copy, service.ask('GET /photos/cat'), service.ask('PUT /photos/cat', { body: TEXT })].map(
      (one) => one.outcome,
    )
  }
  assert.deepEqual(outcomes('full'), ['507 InsufficientStorage', '200', '507 InsufficientStorage'])
  assert.deepEqual(outcomes('gone'), ['503 ServiceUnavailable', '200', '503 ServiceUnavailable'])
  assert.deepEqual(outcomes('unreadable'), ['500 InternalError', '503 ServiceUnavailable', '200'])
  assert.deepEqual(service.refusedUploads, ['InsufficientStorage', 'ServiceUnavailable'])
  service.must('PUT /photos/small', { body: '01234567' })
  service.plant(utf8('d/photos/small'), utf8('0123'))
  assert.equal(service.ask('GET /photos/small').outcome, '500 InternalError')
})

test('a client that disconnects or stalls is dropped without leaks', () => {
  const service = withCat()
  for (const line of ['GET /photos/cat', 'PUT /photos/dog', 'GET /photos?website'])
    for (const goes of ['at once', 'later', 'never']) {
      const { exchange, seen } = service.open(line)
      seen.reads = false
      if (line.startsWith('PUT')) exchange.onBody(utf8(TEXT))
      else exchange.onBodyEnd()
      if (goes !== 'at once') service.pass(19_999)
      const told = seen.ends.length
      assert.equal(told, Number(line.endsWith('website') && goes !== 'at once'))
      if (goes === 'never') service.pass(40_001)
      else exchange.onCancel()
      service.settle()
      assert.equal(seen.ends.length, goes === 'never' ? 1 : told, `${line} ${goes}`)
      if (goes === 'never' && line === 'GET /photos/cat') assert.deepEqual(seen.ends, ['abort'])
      assert.deepEqual([service.timers, service.readings, service.counts.metrics().open], [0, 0, 0], `${line} ${goes}`)
    }
  assert.equal(service.space.under('o/').length, 1)
})

test('a body at the minimum rate never times out, and does not count as server latency', () => {
  const service = Service.withBucket()
  for (const [lastBytes, status] of [
    [65_536, 200],
    [65_535, 400],
  ]) {
    const { exchange, seen } = service.open('PUT /photos?versioning')
    for (const sizeBytes of [65_536, 65_536, lastBytes]) {
      exchange.onBody(new Uint8Array(sizeBytes ?? 0).fill(32))
      service.pass(20_000)
    }
    exchange.onBody(utf8(String(versioningBody('Enabled').body)))
    exchange.onBodyEnd()
    service.nowMs += 3
    service.settle()
    assert.equal(seen.heads[0]?.status, status)
    if (status === 200) assert.equal(service.counts.metrics().operations.get('other')?.seconds.sum, 0.003)
  }
  service.ask('HEAD /photos/cat')
  const ended = [...service.counts.metrics().operations].map(([name, one]) => [name, Object.fromEntries(one.ended)])
  assert.deepEqual(Object.fromEntries(ended), {
    GetObject: { OK: 0 },
    PutObject: { OK: 0 },
    HeadObject: { NoSuchKey: 1 },
    other: { OK: 1, RequestTimeout: 1 },
  })
})

test('responses carry the ids of written, copied and deleted versions', () => {
  const service = withCat()
  const status = (): readonly string[] => textsIn(service.must('GET /photos?versioning'), 'Status')
  const idOf = (line: string, sent?: TestRequest): string | undefined =>
    service.ask(line, sent).fields['x-amz-version-id']
  assert.deepEqual([status(), idOf('GET /photos/cat')], [[], undefined])
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  assert.deepEqual([status(), idOf('GET /photos/cat')], [['Enabled'], 'null'])
  const second = idOf('PUT /photos/cat', { body: 'second' })
  const back = service.must('PUT /photos/cat', { fields: { 'x-amz-copy-source': '/photos/cat?versionId=null' } }).fields
  assert.deepEqual([back['x-amz-copy-source-version-id'], idOf('GET /photos/cat')], ['null', back['x-amz-version-id']])
  assert.equal(service.must('GET /photos/cat').text, TEXT)
  const deleted = service.must('DELETE /photos/cat').fields
  const marker = deleted['x-amz-version-id'] ?? ''
  for (const [query, outcome] of [
    ['', '404 NoSuchKey'],
    [`?versionId=${marker}`, '405 MethodNotAllowed'],
  ]) {
    const { fields, ...heard } = service.ask(`GET /photos/cat${query}`)
    const flags = [fields, deleted].map((one) => one['x-amz-delete-marker'])
    assert.deepEqual([heard.outcome, fields['x-amz-version-id'], flags], [outcome, marker, ['true', 'true']])
  }
  const versions = [marker, second].map((id) => `<Object><Key>cat</Key><VersionId>${id}</VersionId></Object>`)
  const many = service.must('POST /photos?delete', { body: `<Delete>${versions.join('')}</Delete>` })
  assert.deepEqual(new Set(textsIn(many, 'Deleted/VersionId')), new Set([marker, second]))
  assert.deepEqual(
    [textsIn(many, 'Deleted/DeleteMarkerVersionId'), textsIn(many, 'Deleted/DeleteMarker')],
    [[marker], ['true']],
  )
  const names = Array.from({ length: 120 }, (_, i) => `<Object><Key>${i}</Key></Object>`).join('')
  assert.deepEqual(
    textsIn(service.must('POST /photos?delete', { body: `<Delete><Quiet>true</Quiet>${names}</Delete>` }), 'Deleted'),
    [],
  )
  assert.equal(service.space.under('z/').length, 120)
  const zeros = (count: number): string => service.ask(`PUT /photos/${'%00'.repeat(count)}`).outcome
  assert.deepEqual([zeros(391), zeros(392)], ['200', '400 KeyTooLongError'])
  service.must('PUT /photos?versioning', versioningBody('Suspended'))
  assert.deepEqual([status(), idOf('PUT /photos/cat')], [['Suspended'], undefined])
})
