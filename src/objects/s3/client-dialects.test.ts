/** Tests the forms in which S3 clients other than AWS's SDK for JavaScript write numbers, dates and parameters. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { parseHttpDate } from '../../protocol/http/index.ts'
import { parsePostPolicy } from './post-object/post-policy.ts'
import { Service } from './service.testkit.ts'
import { checkSignature, sign, targetOf, UNSIGNED } from './sigv4.ts'

function withCat(): Service {
  const service = Service.withBucket()
  service.must('PUT /photos/cat', { body: 'meow' })
  return service
}

test('a client’s largest integer means no limit', () => {
  const service = withCat()
  const [, upload] = /<UploadId>(\w+)/.exec(service.must('POST /photos/dog?uploads').text) ?? []
  service.must(`PUT /photos/dog?uploadId=${upload}&partNumber=000001`, { body: 'woof' })
  for (const limit of [2n ** 31n - 1n, 2n ** 53n - 1n, 2n ** 64n - 1n]) {
    const read = (range: string): string => service.ask('GET /photos/cat', { fields: { range } }).text
    assert.deepEqual([`bytes=2-${limit}`, `Bytes= 2-${limit}`, `bytes=-${limit}`].map(read), ['ow', 'ow', 'meow'])
    assert.match(read(`bytes=${limit}-`), /InvalidRange/)
    for (const listing of [
      '?max-keys',
      '?versions&max-keys',
      '?uploads&max-uploads',
      `/dog?uploadId=${upload}&max-parts`,
    ])
      for (const value of [limit, ''])
        assert.match(service.must(`GET /photos${listing}=${value}`).text, /<(Contents|Version|Upload|Part)>/)
    service.must('GET /photos/cat?attributes', {
      fields: { 'x-amz-object-attributes': 'ObjectParts', 'x-amz-max-parts': String(limit) },
    })
    const rule = `<Status>Enabled</Status><Filter><ObjectSizeLessThan>${limit}</ObjectSizeLessThan></Filter><Expiration><Days>1</Days></Expiration>`
    service.must('PUT /photos?lifecycle', {
      body: `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`,
    })
    assert.ok(service.must('GET /photos?lifecycle=&withUpdatedAt=true').text.includes(String(limit)))
  }
})

test('only a read ignores an unknown parameter, and never one that names an operation', () => {
  const service = withCat()
  for (const line of [
    'GET /photos?website',
    'GET /photos?events=a',
    'PUT /photos/cat?v=2',
    'DELETE /photos/cat?versionid=1',
  ])
    assert.equal(service.ask(line).outcome, '501 NotImplemented', line)
  assert.equal(service.must('GET /photos/cat?v=2').text, 'meow')
})

test('a listing takes True, URL and an empty continuation token', () => {
  const service = withCat()
  assert.match(service.must('GET /photos?list-type=2&fetch-owner=True').text, /<Owner>/)
  assert.match(service.must('GET /photos?encoding-type=URL&prefix=%25').text, /<Prefix>%25</)
  assert.match(service.must('GET /photos?list-type=2&continuation-token=&start-after=cat').text, /<KeyCount>0</)
})

test('dates may have any of their standard forms', () => {
  const ms = Date.UTC(2026, 2, 5, 7, 8, 9)
  for (const date of ['Thu, 5 Mar 2026 07:08:09 GMT', 'Thursday, 05-Mar-26 07:08:09 GMT', 'Thu Mar  5 07:08:09 2026'])
    assert.equal(parseHttpDate(date), ms, date)
  for (const expiration of ['2026-03-05T12:38:09+05:30', '2026-03-05T02:08:09.000-0500']) {
    const policy = parsePostPolicy(btoa(JSON.stringify({ expiration, conditions: [] })))
    assert.equal(policy.ok && policy.value.expiresMs, ms)
  }
})

test('a repeated parameter may be signed sorted or as sent', () => {
  const request = { method: 'GET', path: '/?b=2&b=1&a=0', fields: new Map([['host', 'h']]) }
  const key = new Uint8Array(32)
  const isAccepted = (query: string): boolean => {
    const hash = createHash('sha256').update(`GET\n/\n${query}\nhost:h\n\nhost\n${UNSIGNED}`).digest('hex')
    const signature = sign(key, ['AWS4-HMAC-SHA256', 'time', 'scope', hash])
    const signed = { keyId: '', scope: 'scope', time: 'time', timeMs: 0, expiresMs: undefined, signedFields: ['host'] }
    return checkSignature(request, targetOf(request), { ...signed, signature, payload: UNSIGNED }, key).ok
  }
  assert.deepEqual(['a=0&b=1&b=2', 'a=0&b=2&b=1', 'a=0&b=2'].map(isAccepted), [true, true, false])
})
