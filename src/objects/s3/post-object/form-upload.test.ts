import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toBase64, utf8 } from '../../../platform/base/index.ts'
import { NOON_MS } from '../fake-environment.testkit.ts'
import { HOST, Service, textsIn, versioningBody, type TestRequest, type TestResponse } from '../service.testkit.ts'
import { signedFormFields } from '../signer.ts'
import { formBody, type Part } from './form.testkit.ts'
import { parsePostPolicy } from './post-policy.ts'

const TYPE = { 'content-type': 'multipart/form-data; boundary=b0' }
/** Large enough to be stored in a blob. */
const CONTENT = 'a cat on a mat'

type Upload = {
  /** Added to the conditions on the bucket and on the prefix `up/`. */
  readonly conditions?: readonly unknown[]
  /** Fields that get a condition each. */
  readonly covered?: Readonly<Record<string, string>>
  /** Fields that are added or replaced after signing. Undefined removes one. */
  readonly changed?: Readonly<Record<string, string | undefined>>
  readonly content?: string
  readonly filename?: string
  readonly key?: string
}

function form(service: Service, upload: Upload = {}): TestRequest & { readonly body: Uint8Array } {
  const {
    conditions = [],
    covered = {},
    changed = {},
    content = CONTENT,
    filename = 'cat.txt',
    key = service.key,
  } = upload
  const own = Object.entries(covered).map(([name, value]) => ({ [name]: value }))
  const all = [{ bucket: 'photos' }, ['starts-with', '$key', 'up/'], ...own, ...conditions]
  const signer = { id: key, secret: `secret of ${key}` }
  const signed = signedFormFields({ conditions: all, expiresMs: NOON_MS + 60_000 }, signer, NOON_MS)
  const fields = Object.entries<string | undefined>({ key: 'up/cat', ...covered, ...signed, ...changed })
  const parts = fields.flatMap(([name, value]): readonly Part[] => (value === undefined ? [] : [[name, value]]))
  return {
    body: formBody('b0', [...parts, ['file', content, filename], ['submit', 'Go']]),
    fields: TYPE,
    isUnsigned: true,
  }
}

const post = (service: Service, upload?: Upload): TestResponse => service.ask('POST /photos', form(service, upload))

test('a form stores its file with the headers of its fields', () => {
  const service = Service.withBucket()
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  const covered = { 'Content-Type': 'text/plain', 'x-amz-meta-by': 'à', acl: 'private' }
  const changed = { key: 'up/${filename}', 'x-ignore-csrf': '1' }
  const { outcome, fields } = post(service, { covered, changed, filename: 'C:\\cats\\$& é.txt' })
  const path = '/photos/up/%24%26%20%C3%A9.txt'
  assert.deepEqual([outcome, fields['location']], ['204', `http://${HOST}${path}`])
  const stored = service.must(`GET ${path}`)
  assert.deepEqual(
    [stored.text, ...['content-type', 'x-amz-meta-by', 'etag', 'x-amz-version-id'].map((name) => stored.fields[name])],
    [CONTENT, 'text/plain', '=?UTF-8?B?w6A=?=', fields['etag'], fields['x-amz-version-id']],
  )
  // No condition covers the content type of the file's part, or the headers of the POST.
  const sent = form(service)
  service.must('POST /', { ...sent, fields: { ...TYPE, host: `photos.${HOST}`, 'x-amz-meta-by': 'eve' } })
  const plain = service.must('GET /photos/up/cat').fields
  assert.deepEqual([plain['content-type'], plain['x-amz-meta-by']], ['binary/octet-stream', undefined])
  service.checkBlobs()
})

test('a form chooses its response', () => {
  const service = Service.withBucket()
  const status = (value: string): TestResponse => post(service, { covered: { success_action_status: value } })
  assert.deepEqual([status('200').outcome, status('404').outcome, status('201').outcome], ['200', '204', '201'])
  assert.deepEqual(textsIn(status('201'), 'Key'), ['up/cat'])
  const redirect = (url: string): TestResponse => post(service, { covered: { success_action_redirect: url } })
  const { outcome, fields } = redirect('https://shop.test/done é?a=1#top')
  const query = `bucket=photos&key=up%2Fcat&etag=${encodeURIComponent(fields['etag'] ?? '')}`
  assert.deepEqual([outcome, fields['location']], ['303', `https://shop.test/done%20%C3%A9?a=1&${query}#top`])
  for (const url of ['ftp://shop.test', 'https://shop.test/\r\nset-cookie: a'])
    assert.equal(redirect(url).outcome, '204')
})

test('a form that breaks its policy is rejected, and leaves nothing', () => {
  const service = Service.withBucket()
  service.entries('createBucket', { name: 'films' })
  const before = service.space.under('')
  const range = (min: number, max: number): unknown => ['content-length-range', min, max]
  const image = [['starts-with', '$Content-Type', 'image/']]
  const table: readonly (readonly [string, Upload])[] = [
    ['403 AccessDenied', { changed: { key: 'other/cat' } }],
    ['403 AccessDenied', { changed: { 'x-amz-meta-by': 'eve' } }],
    ['403 AccessDenied', { changed: { 'Content-Type': 'text/html' } }],
    ['403 AccessDenied', { changed: { success_action_redirect: 'https://eve.test' } }],
    ['403 AccessDenied', { changed: { bucket: 'films' } }],
    ['403 AccessDenied', { covered: { 'x-amz-meta-by': 'ann' }, changed: { 'x-amz-meta-by': 'anna' } }],
    ['403 AccessDenied', { covered: { 'x-amz-meta-by': 'ann' }, changed: { 'x-amz-meta-by': undefined } }],
    ['403 AccessDenied', { conditions: image, changed: { 'Content-Type': 'image/png, text/html' } }],
    ['403 AccessDenied', { changed: { policy: undefined, 'x-amz-signature': undefined } }],
    ['403 SignatureDoesNotMatch', { changed: { policy: toBase64(utf8('{}')) } }],
    ['403 SignatureDoesNotMatch', { changed: { 'x-amz-signature': '' } }],
    ['403 InvalidAccessKeyId', { key: 'SKEINRAAAAAAAAAAAAAA' }],
    ['403 InvalidAccessKeyId', { key: 'SKEINDRAAAAAAAAAAAAA' }],
    ['400 InvalidArgument', { changed: { 'x-amz-signature': undefined } }],
    ['400 InvalidArgument', { changed: { key: undefined } }],
    ['400 InvalidArgument', { covered: { 'x-amz-meta-by': 'a\r\nset-cookie: b' } }],
    ['400 InvalidArgument', { changed: { 'x-ignore-a': '${filename}'.repeat(40) }, filename: 'a'.repeat(1_000) }],
    ['400 InvalidRequest', { changed: { AWSAccessKeyId: service.key } }],
    ['400 KeyTooLongError', { changed: { key: `up/${'a'.repeat(1_022)}` } }],
    ['400 MetadataTooLarge', { covered: { 'x-amz-meta-by': 'a'.repeat(8_192) } }],
    ['400 BadDigest', { covered: { 'x-amz-checksum-crc32': 'AAAAAA==' } }],
    ['400 EntityTooLarge', { conditions: [range(0, CONTENT.length - 1), range(0, 99)] }],
    ['400 EntityTooSmall', { conditions: [range(CONTENT.length + 1, 99), range(0, 99)] }],
    ['400 InvalidPolicyDocument', { conditions: [['ends-with', '$key', 'cat']] }],
    ['501 NotImplemented', { covered: { acl: 'public-read' } }],
    ['501 NotImplemented', { covered: { tagging: '<Tagging/>' } }],
  ]
  for (const [outcome, upload] of table) assert.equal(post(service, upload).outcome, outcome, JSON.stringify(upload))
  assert.equal(service.ask('POST /films', form(service)).outcome, '403 AccessDenied')
  const whole = form(service)
  assert.equal(
    service.ask('POST /photos', { ...whole, body: whole.body.slice(0, -9) }).outcome,
    '400 MalformedPOSTRequest',
  )
  assert.deepEqual(service.space.under(''), before)
  assert.equal(post(service, { conditions: [range(CONTENT.length, CONTENT.length)] }).outcome, '204')
  service.pass(60_001)
  assert.match(post(service).text, /Policy expired/)
})

test('a size limit may have a fraction or an exponent', () => {
  const service = Service.withBucket()
  const outcomeOf = (maxBytes: number, content: string): string => {
    const { body } = form(service, { conditions: [['content-length-range', 1.5, maxBytes]], content })
    return service.ask('POST /photos', { fields: TYPE, isUnsigned: true, body }).outcome
  }
  assert.deepEqual(
    [outcomeOf(2.9, 'x'), outcomeOf(2.9, 'xx'), outcomeOf(2.9, 'xxx'), outcomeOf(1e21, 'xxx')],
    ['400 EntityTooSmall', '204', '400 EntityTooLarge', '204'],
  )
})

test('the size limit stops a file while it streams', () => {
  const service = Service.withBucket()
  const { body } = form(service, { conditions: [['content-length-range', 0, 100]], content: 'x'.repeat(10_000) })
  const { exchange, seen } = service.open('POST /photos', { fields: TYPE, isUnsigned: true })
  const start = Buffer.from(body).indexOf('x'.repeat(100))
  exchange.onBody(body.subarray(0, start + 100))
  service.settle()
  assert.deepEqual([seen.heads.length, service.unfinished], [0, 1])
  exchange.onBody(body.subarray(start + 100, start + 101))
  service.settle()
  assert.deepEqual([seen.heads[0]?.status, service.unfinished, service.timers], [400, 0, 0])
})

test('a form has the permissions of its access key, until the object is written', () => {
  const service = Service.withBucket(['ann'])
  const key = service.entries('createKey', {}, 'ann')[0]?.name ?? ''
  service.entries('allow', { name: 'photos', user: 'ann', right: 1 })
  assert.equal(post(service, { key }).outcome, '403 AccessDenied')
  service.entries('allow', { name: 'photos', user: 'ann', right: 3 })
  const { body } = form(service, { key })
  const { exchange, seen } = service.open('POST /photos', { fields: TYPE, isUnsigned: true })
  exchange.onBody(body.subarray(0, -5))
  service.entries('deleteKey', { name: key })
  exchange.onBody(body.subarray(-5))
  exchange.onBodyEnd()
  service.settle()
  assert.deepEqual([seen.heads[0]?.status, service.ask('GET /photos/up/cat').outcome], [403, '404 NoSuchKey'])
})

test('forms that stall are limited in number and in time', () => {
  const service = Service.withBucket()
  const stalled = Array.from({ length: 1_024 }, () => service.open('POST /photos', { fields: TYPE, isUnsigned: true }))
  const status = (): number | undefined => {
    const { exchange, seen } = service.open('POST /photos', { fields: TYPE, isUnsigned: true })
    exchange.onBody(form(service).body)
    exchange.onBodyEnd()
    service.settle()
    return seen.heads[0]?.status
  }
  assert.equal(status(), 503)
  stalled.pop()?.exchange.onCancel()
  assert.equal(status(), 204)
  service.pass(20_000)
  assert.deepEqual(new Set(stalled.map(({ seen }) => seen.heads[0]?.status)), new Set([400]))
})

test('a policy is invalid unless all of it is understood', () => {
  const expiration = '"expiration":"2030-01-01T12:00:00.5Z"'
  const parse = (json: string): ReturnType<typeof parsePostPolicy> => parsePostPolicy(toBase64(utf8(json)))
  assert.deepEqual(parse(`{${expiration},"conditions":[["Content-Length-Range","1",2],{"A":201}]}`), {
    ok: true,
    value: {
      expiresMs: Date.UTC(2030, 0, 1, 12) + 500,
      conditions: [{ type: 'eq', field: 'a', value: '201' }],
      minBytes: 1,
      maxBytes: 2,
    },
  })
  const conditions = ['{}', '[]', 'null', '["eq","key","a"]', '["eq","$key"]', '{"key":null}', '{"key":"a","key":"b"}']
  const ranges = ['-1,0', '2,1', '0.2,0.8', '0'].map((range) => `["content-length-range",${range}]`)
  for (const json of [
    '[]',
    '{"conditions":[]}',
    '{"expiration":"tomorrow","conditions":[]}',
    `{${expiration}}`,
    `{${expiration},"conditions":[],"Conditions":[]}`,
    ...[...conditions, ...ranges, '['.repeat(9_000) + ']'.repeat(9_000)].map(
      (one) => `{${expiration},"conditions":[${one}]}`,
    ),
  ])
    assert.equal(parse(json).ok, false, json.slice(0, 100))
})

test('a lagging server accepts the form of a user that it does not know yet', () => {
  const service = Service.withBucket(['ann'])
  service.entries('allow', { name: 'photos', user: 'ann', right: 3 })
  const key = service.entries('createKey', {}, 'ann')[0]?.name ?? ''
  service.users = []
  assert.equal(post(service, { key }).outcome, '503 ServiceUnavailable')
  service.leadersUsers = ['ann']
  assert.equal(post(service, { key }).outcome, '204')
})
