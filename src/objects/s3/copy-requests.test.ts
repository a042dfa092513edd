/** CopyObject and UploadPartCopy: encodings of the source, checksums, and copies onto the source itself. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { type TestRequest, Service, versioningBody, textsIn } from './service.testkit.ts'

const from = (source: string, fields: TestRequest['fields'] = {}): TestRequest => ({
  fields: { 'x-amz-copy-source': source, ...fields },
})
const digest = (algorithm: string, body: string): string => createHash(algorithm).update(body).digest('base64')

function bucketWith(versioning: string | undefined): Service {
  const service = Service.withBucket()
  if (versioning !== undefined) service.must('PUT /photos?versioning', versioningBody(versioning))
  return service
}

test('the source of a copy is found however its client encodes it', () => {
  const service = bucketWith('Enabled')
  const put = (key: string, body: string): string =>
    service.must(`PUT /photos/${encodeURIComponent(key)}`, { body }).fields['x-amz-version-id'] ?? ''
  const old = put('in/ä 1+2', 'old')
  const bodies = { 'in/ä 1+2': 'new', 'a b': 'space', 'a+b': 'plus', 'a%2Fb': 'percent', 'a?versionId=1': 'query' }
  for (const [key, body] of Object.entries({ ...bodies, '/a': 'slash' })) put(key, body)
  const upload = textsIn(service.must('POST /photos/parts?uploads'), 'UploadId').join()
  for (const [source, body] of Object.entries({
    'photos/in/%C3%A4%201%2B2': 'new',
    'photos%2Fin%2F%C3%A4%201%2B2': 'new',
    '%2fphotos%2fin%2f%c3%a4%201%2b2': 'new',
    '/photos%2Fin%2F%C3%A4+1%2B2': 'new',
    'photos/in%2F%C3%A4+1%2B2': 'new',
    [`photos%2Fin%2F%C3%A4%201%2B2?versionId=${old}`]: 'old',
    [`photos/in/%C3%A4+1%2B2?versionId=%${old.charCodeAt(0).toString(16)}${old.slice(1)}`]: 'old',
    'photos/a+b': 'plus',
    'photos%2Fa+b': 'space',
    'photos%2Fa%252Fb': 'percent',
    'photos%2Fa%3FversionId%3D1': 'query',
    'photos%2F%2Fa': 'slash',
  })) {
    service.must('PUT /photos/out', from(source))
    assert.equal(service.must('GET /photos/out').text, body, source)
    const part = service.must(`PUT /photos/parts?uploadId=${upload}&partNumber=1`, from(source))
    assert.deepEqual(textsIn(part, 'ETag'), [`"${createHash('md5').update(body).digest('hex')}"`], source)
  }
  for (const source of ['photos', 'photos%2F', 'photos/a?b', `photos/a?versionId=${old}&b`])
    assert.equal(service.ask('PUT /photos/out', from(source)).outcome, '400 InvalidArgument', source)
})

test('a copy gets the requested checksum, or else that of its source', () => {
  for (const versioning of [undefined, 'Enabled'])
    for (const body of ['', 'inline', 'stored in a blob'])
      for (const target of ['a', 'b']) {
        const service = bucketWith(versioning)
        const checksumsOf = (key: string): readonly (string | undefined)[] => {
          const { fields, text } = service.must(`GET /photos/${key}`, { fields: { 'x-amz-checksum-mode': 'ENABLED' } })
          return [fields['x-amz-checksum-sha1'], fields['x-amz-checksum-sha256'], fields['x-amz-meta-of'], text]
        }
        const fields = { 'x-amz-checksum-sha1': digest('sha1', body), 'x-amz-meta-of': 'cat' }
        service.must('PUT /photos/a', { body, fields })
        const plain = service.must('PUT /photos/plain', from('photos/a'))
        assert.deepEqual(textsIn(plain, 'ChecksumSHA1'), [digest('sha1', body)])
        assert.deepEqual(checksumsOf('plain'), [digest('sha1', body), undefined, 'cat', body])
        const copy = service.must(`PUT /photos/${target}`, from('photos/a', { 'x-amz-checksum-algorithm': 'SHA256' }))
        assert.deepEqual(textsIn(copy, 'ChecksumSHA256'), [digest('sha256', body)])
        assert.deepEqual(textsIn(copy, 'ChecksumType'), ['FULL_OBJECT'])
        assert.deepEqual(checksumsOf(target), [undefined, digest('sha256', body), 'cat', body])
        service.checkBlobs()
      }
})

test('a copy with an unknown checksum or metadata directive is rejected', () => {
  const service = Service.withBucket()
  service.must('PUT /photos/a')
  const outcome = (fields: TestRequest['fields']): string =>
    service.ask('PUT /photos/b', from('photos/a', fields)).outcome
  assert.equal(outcome({ 'x-amz-checksum-algorithm': 'MD4' }), '400 InvalidRequest')
  assert.equal(outcome({ 'x-amz-metadata-directive': 'REPLAC' }), '400 InvalidArgument')
  assert.equal(service.ask('HEAD /photos/b').outcome, '404')
})

test('a copy onto itself never undoes a concurrent write or deletion', () => {
  const copies = [{ 'x-amz-metadata-directive': 'REPLACE' }, { 'x-amz-checksum-algorithm': 'CRC32' }]
  for (const versioning of [undefined, 'Enabled', 'Suspended'])
    for (const body of ['inline', 'stored in a blob']) {
      const start = bucketWith(versioning)
      const { etag = '' } = start.must('PUT /photos/a', { body }).fields
      for (const fields of [...copies, { ...copies[0], 'x-amz-copy-source-if-match': etag }])
        for (const written of [undefined, 'new', 'a new and longer body'])
          // The other request runs before each of the copy's reads and transactions in turn.
          for (let at = 0, questions = 1; at < questions; at++) {
            const service = new Service(start)
            let asked = 0
            service.onRequest = () => {
              if (asked++ !== at) return
              const other = new Service(service, service.space)
              if (written === undefined) other.must('DELETE /photos/a')
              else other.must('PUT /photos/a', { body: written })
            }
            service.ask('PUT /photos/a', from('photos/a', fields))
            if (asked <= at) break
            questions++
            service.onRequest = () => {}
            const { outcome, text } = service.ask('GET /photos/a')
            assert.equal(outcome === '404 NoSuchKey' ? undefined : text, written, `${versioning} ${body} ${at}`)
          }
    }
})
