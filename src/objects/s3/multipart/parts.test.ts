/** Tests multipart objects from CreateMultipartUpload to reading each part. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { concatBytes, utf8 } from '../../../platform/base/index.ts'
import { placementGroupKey } from '../../metadata/index.ts'
import { type TestResponse, type TestRequest, Service, textsIn } from '../service.testkit.ts'

const PARTS = [new Uint8Array(5_242_880).fill(1), utf8('2345')] as const
const digest = (name: string, bytes: Uint8Array): Buffer => createHash(name).update(bytes).digest()
const ofParts = (name: string): Buffer => digest(name, concatBytes(PARTS.map((part) => digest(name, part))))
const SUMS = PARTS.map((part) => digest('sha1', part).toString('base64'))
const TAGS = PARTS.map((part) => `"${digest('md5', part).toString('hex')}"`)

function begin(service: Service, fields: TestRequest['fields'] = {}): readonly [path: string, heard: TestResponse] {
  const heard = service.must('POST /photos/a%20film?uploads', { fields })
  return [`/photos/a%20film?uploadId=${textsIn(heard, 'UploadId').join()}`, heard]
}

const naming = (...parts: readonly (readonly [number: number | string, etag?: string, more?: string])[]): string =>
  `<CompleteMultipartUpload>${parts.map(([number, etag, more = '']) => `<Part><PartNumber>${number}</PartNumber><ETag>${etag}</ETag>${more}</Part>`).join('')}</CompleteMultipartUpload>`

test('uploaded and copied parts get the upload’s checksum, and can be read and listed individually', () => {
  const service = Service.withBucket()
  service.must('PUT /photos/source', { body: '0123456789' })
  const [upload, begun] = begin(service, { 'x-amz-checksum-algorithm': 'SHA1', 'content-type': 'video/mp4' })
  assert.deepEqual(
    [begun.fields['x-amz-checksum-algorithm'], begun.fields['x-amz-checksum-type']],
    ['SHA1', 'COMPOSITE'],
  )
  const sent = service.must(`PUT ${upload}&partNumber=1`, { body: PARTS[0] }).fields
  assert.deepEqual([sent['etag'], sent['x-amz-checksum-sha1']], [TAGS[0], SUMS[0]])
  const copy = (range: string): TestResponse =>
    service.ask(`PUT ${upload}&partNumber=10000`, {
      fields: { 'x-amz-copy-source': '/photos/source', 'x-amz-copy-source-range': range },
    })
  assert.deepEqual(
    ['2-5', 'bytes=2-10', 'bytes=10-', 'bytes=2-9'].map((range) => copy(range).outcome),
    ['400 InvalidArgument', '416 InvalidRange', '416 InvalidRange', '200'],
  )
  const copied = copy('bytes=2-5')
  assert.deepEqual([...textsIn(copied, 'ETag'), ...textsIn(copied, 'ChecksumSHA1')], [TAGS[1], SUMS[1]])
  const pageOf = (heard: TestResponse, within = ''): string =>
    ['Part/PartNumber', 'Part/Size', 'Part/ChecksumSHA1', 'IsTruncated', 'NextPartNumberMarker']
      .flatMap((path) => textsIn(heard, within + path))
      .join(' ')
  assert.equal(pageOf(service.must(`GET ${upload}&max-parts=1`)), `1 5242880 ${SUMS[0]} true 1`)
  assert.equal(pageOf(service.must(`GET ${upload}&part-number-marker=1`)), `10000 4 ${SUMS[1]} false 10000`)

  const body = naming([1, TAGS[0] ?? '', `<ChecksumSHA1>${SUMS[0]}</ChecksumSHA1>`], [10_000, TAGS[1] ?? ''])
  const fields = { 'x-amz-mp-object-size': '5242884', 'x-forwarded-proto': 'HTTPS' }
  const done = service.must(`POST ${upload}`, { body, fields })
  const [etag, checksum] = [`${ofParts('md5').toString('hex')}-2`, `${ofParts('sha1').toString('base64')}-2`]
  assert.deepEqual(
    ['Location', 'Key', 'ETag', 'ChecksumSHA1', 'ChecksumType'].flatMap((name) => textsIn(done, name)),
    ['https://files.test/photos/a%20film', 'a film', `"${etag}"`, checksum, 'COMPOSITE'],
  )
  assert.deepEqual(textsIn(service.must('GET /photos?uploads'), 'Upload'), [])
  const mode = { fields: { 'x-amz-checksum-mode': 'ENABLED' } }
  const second = service.must('GET /photos/a%20film?partNumber=2', mode)
  assert.deepEqual(
    ['content-range', 'content-type', 'x-amz-mp-parts-count', 'x-amz-checksum-sha1', 'x-amz-checksum-type'].map(
      (name) => second.fields[name],
    ),
    ['bytes 5242880-5242883/5242884', 'video/mp4', '2', SUMS[1], 'COMPOSITE'],
  )
  assert.equal(second.text, '2345')
  assert.equal(service.must('GET /photos/a%20film', { fields: { range: 'bytes=5242879-5242880' } }).text, '\u00012')
  assert.equal(service.ask('GET /photos/a%20film?partNumber=3').outcome, '416 InvalidPartNumber')
  const described = (path: string, wanted: string, more = {}): TestResponse =>
    service.must(`GET /photos/${path}?attributes`, { fields: { 'x-amz-object-attributes': wanted, ...more } })
  const parts = (more: object): string => pageOf(described('a%20film', 'ObjectParts', more), 'ObjectParts/')
  assert.equal(parts({ 'x-amz-max-parts': '1' }), `1 5242880 ${SUMS[0]} true 1`)
  assert.equal(parts({ 'x-amz-part-number-marker': '1' }), `2 4 ${SUMS[1]} false 2`)
  assert.match(described('source', 'ObjectParts, Checksum, ObjectSize').text, /\/"><ObjectSize>10<\/ObjectSize><\/Get/)
  assert.equal(service.must('GET /photos/source?partNumber=1').text, '0123456789')

  service.must('PUT /photos/copy', { fields: { 'x-amz-copy-source': '/photos/a%20film' } })
  const whole = described('copy', 'ETag,Checksum')
  assert.deepEqual(
    ['ETag', 'Checksum/ChecksumSHA1', 'Checksum/ChecksumType'].flatMap((path) => textsIn(whole, path)),
    [
      digest('md5', concatBytes(PARTS)).toString('hex'),
      digest('sha1', concatBytes(PARTS)).toString('base64'),
      'FULL_OBJECT',
    ],
  )
  service.checkBlobs()
})

test('completing an upload with wrong parts, size or checksum is rejected', () => {
  const service = Service.withBucket()
  const [upload] = begin(service, { 'x-amz-checksum-algorithm': 'SHA1' })
  for (const number of [1, 2]) service.must(`PUT ${upload}&partNumber=${number}`, { body: PARTS[1] })
  const tag = TAGS[1] ?? ''
  const body = naming([1, tag])
  for (const [sent, code] of [
    ...['<', naming(), body.replaceAll('Complete', 'Other')].map((one) => [{ body: one }, 'MalformedXML']),
    ...[0, 10_001, 1.5, 'a'].map((number) => [{ body: naming([number, tag]) }, 'MalformedXML']),
    [{ body: naming([1, tag], [1, tag]) }, 'InvalidPartOrder'],
    [{ body: naming([3, tag]) }, 'InvalidPart'],
    [{ body: naming([1, tag, `<ChecksumSHA1>${SUMS[0]}</ChecksumSHA1>`]) }, 'InvalidPart'],
    [{ body: naming([1, tag], [2, tag]) }, 'EntityTooSmall'],
    [{ body, fields: { 'x-amz-mp-object-size': '5' } }, 'InvalidRequest'],
    [{ body, fields: { 'x-amz-checksum-type': 'FULL_OBJECT' } }, 'InvalidRequest'],
    [{ body, fields: { 'x-amz-checksum-sha1': SUMS[0] } }, 'BadDigest'],
  ] as readonly (readonly [TestRequest, string])[])
    assert.equal(service.ask(`POST ${upload}`, sent).outcome, `400 ${code}`, String(sent.body))
  for (const sent of [{ body: 'part' }, { fields: { 'x-amz-copy-source': '/photos/none' } }])
    for (const number of [0, 10_001])
      assert.equal(service.ask(`PUT ${upload}&partNumber=${number}`, sent).outcome, '400 InvalidArgument')
  for (const name of ['max-parts', 'part-number-marker'])
    assert.equal(service.ask(`GET ${upload}&${name}=a`).outcome, '400 InvalidArgument')
  assert.equal(service.ask('GET /photos/a?uploadId=a').outcome, '404 NoSuchUpload')
  assert.deepEqual(service.space.under('o/'), [])
  service.checkBlobs()
})

test('an empty part, sent or copied, makes an empty object', () => {
  const service = Service.withBucket()
  const { etag = '' } = service.must('PUT /photos/empty').fields
  for (const fields of [{}, { 'x-amz-copy-source': '/photos/empty' }]) {
    const [upload] = begin(service)
    service.must(`PUT ${upload}&partNumber=1`, { fields })
    assert.deepEqual(textsIn(service.must(`GET ${upload}`), 'Part/Size'), ['0'])
    service.must(`POST ${upload}`, { body: naming([1, etag]) })
    const read = service.must('GET /photos/a%20film?partNumber=1')
    assert.deepEqual([read.outcome, read.text, service.space.under('c/')], ['200', '', []])
  }
})

test('a part whose placement group moves before the commit is re-replicated, or else rejected', () => {
  for (const canCopy of [true, false]) {
    const service = Service.withBucket()
    const [upload] = begin(service)
    let questions = 0
    service.space.canCopy = canCopy
    service.onRequest = () => void (++questions === 2 && service.plant(placementGroupKey(0), utf8('moved')))
    assert.equal(service.ask(`PUT ${upload}&partNumber=1`, { body: 'part' }).outcome, canCopy ? '200' : '503 SlowDown')
    assert.deepEqual(textsIn(service.must(`GET ${upload}`), 'Part/Size'), canCopy ? ['4'] : [])
    service.checkBlobs()
  }
})
