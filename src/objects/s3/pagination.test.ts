/** Tests the pagination of every kind of listing against a model. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { encodeObjectHead, headKey } from '../metadata/index.ts'
import { readListPage } from './list-page.ts'
import { type TestResponse, Service, versioningBody, textsIn, valueOf } from './service.testkit.ts'
import { encodeUpload, uploadKey } from './multipart/records.ts'

const NAMES = ['a', 'a b+', 'b/', 'b/1', 'b/2/x', 'c\u0001', 'd/1', 'ä']
/** For each listing: its query, page size parameter, entry element and pagination markers. */
const KINDS = [
  ['', 'max-keys', 'Contents', { marker: 'NextMarker' }],
  ['list-type=2', 'max-keys', 'Contents', { 'continuation-token': 'NextContinuationToken' }],
  ['versions', 'max-keys', 'Version', { 'key-marker': 'NextKeyMarker', 'version-id-marker': 'NextVersionIdMarker' }],
  ['uploads', 'max-uploads', 'Upload', { 'key-marker': 'NextKeyMarker', 'upload-id-marker': 'NextUploadIdMarker' }],
] as const

/** Each object has two versions and two multipart uploads. */
function filled(): Service {
  const service = Service.withBucket()
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  for (const path of [...NAMES, ...NAMES].map((name) => `/photos/${encodeURIComponent(name)}`)) {
    service.must(`PUT ${path}`, { body: 'cat' })
    service.must(`POST ${path}?uploads`)
  }
  return service
}

test('the pages of every listing are full, and have each entry once', () => {
  const service = filled()
  for (const [kind, size, element, markers] of KINDS)
    for (const [prefix, delimiter, most, isEncoded] of [
      ['', '', 1, false],
      ['', '', 3, true],
      ['', '/', 1, true],
      ['', '/', 2, false],
      ['b/', '/', 1, false],
      ['b/', '', 99, true],
    ] as const) {
      const read = (heard: TestResponse, path: string): readonly string[] =>
        textsIn(heard, path).map((one) => (isEncoded ? decodeURIComponent(one) : one))
      const query = `${kind}&prefix=${prefix}&delimiter=${delimiter}&${size}=${most}${isEncoded ? '&encoding-type=url' : ''}`
      const found: string[] = []
      for (let after = '', isTruncated = true; isTruncated;) {
        const page = service.must(`GET /photos?${query}${after}`)
        const entries = [...read(page, `${element}/Key`), ...read(page, 'CommonPrefixes/Prefix')]
        found.push(...entries)
        isTruncated = textsIn(page, 'IsTruncated').join() === 'true'
        assert.ok(isTruncated ? entries.length === most : entries.length > 0 && entries.length <= most, query)
        assert.deepEqual([read(page, 'Prefix'), read(page, 'Delimiter').join()], [[prefix], delimiter])
        assert.ok(found.length <= 2 * NAMES.length && /<Next/.test(page.text) === isTruncated, query)
        after = Object.entries(markers)
          .map(([name, path]) => `&${name}=${encodeURIComponent(read(page, path).join())}`)
          .join('')
      }
      const inside = NAMES.filter((name) => name.startsWith(prefix))
      const folderOf = (name: string): string => (delimiter && new RegExp(`^${prefix}.*?/`).exec(name)?.[0]) || ''
      const files = inside
        .filter((name) => folderOf(name) === '')
        .map((name) => (isEncoded ? name : name.replace('\u0001', '\ufffd')))
      const folders = new Set(inside.map(folderOf).filter((folder) => folder !== ''))
      assert.deepEqual(found.sort(), [...files, ...(element === 'Contents' ? [] : files), ...folders].sort(), query)
    }
})

test('pages hold at most 1,000 entries, empty pages are final, and invalid limits and markers are rejected', () => {
  const service = Service.withBucket()
  const head = encodeObjectHead({ sizeBytes: 0, etag: '', modifiedMs: 0, fields: [], invocation: '' })
  const upload = encodeUpload({ createdMs: 0, fields: [], etag: '', algorithm: '', checksumType: '', version: '' })
  for (let i = 0; i <= 1000; i++) {
    service.plant(headKey('photos', `${i}`), head)
    service.plant(uploadKey('photos', `${i}`, 'f'.repeat(32)), upload)
  }
  for (const [kind, size, element] of KINDS) {
    for (const [most, count] of [
      [0, 0],
      [5000, 1000],
    ]) {
      const { text } = service.must(`GET /photos?${kind}&${size}=${most}`)
      assert.deepEqual(
        [text.split(`<${element}>`).length - 1, text.includes('Truncated>true')],
        [count, most !== 0],
        kind,
      )
    }
    assert.equal(service.ask(`GET /photos?${kind}&${size}=-1`).outcome, '400 InvalidArgument')
  }
  const ofBuckets = ['max-buckets=0', 'max-buckets=10001', 'max-buckets=x', 'continuation-token=*']
  const ofObjects = [
    'continuation-token=*',
    'versions&version-id-marker=null',
    'versions&key-marker=a&version-id-marker=b',
  ]
  for (const path of [...ofBuckets.map((one) => `/?${one}`), ...ofObjects.map((one) => `/photos?${one}`)])
    assert.equal(service.ask(`GET ${path}`).outcome, '400 InvalidArgument', path)
})

test('a listing starts after the given key, and includes owners on request', () => {
  const service = filled()
  for (const [query, element, count, owners] of [
    ['marker=d/1', 'Contents', 1, 1],
    ['list-type=2&start-after=d/1', 'Contents', 1, 0],
    ['list-type=2&start-after=d/1&fetch-owner=true', 'Contents', 1, 1],
    ['versions&key-marker=d/1', 'Version', 2, 2],
    ['versions&key-marker=d/1&version-id-marker=null', 'Version', 2, 2],
    ['uploads&key-marker=d/1', 'Upload', 2, 2],
  ] as const) {
    const page = service.must(`GET /photos?${query}`)
    assert.deepEqual(
      [textsIn(page, `${element}/Key`).join(''), textsIn(page, `${element}/Owner`).length],
      ['ä'.repeat(count), owners],
    )
    assert.match(page.text, /<(?:KeyMarker|Marker|StartAfter)>d\/1</)
    assert.doesNotMatch(page.text, /UserMetadata/)
  }
})

test('the listing parser round-trips keys, and rejects a truncated page without a token', () => {
  const service = filled()
  const pageOf = (query: string): TestResponse =>
    service.must(`GET /photos?list-type=2&encoding-type=url&delimiter=/&${query}`)
  const first = valueOf(readListPage(pageOf('max-keys=3').body))
  const modified = '2026-01-01T12:00:00.001Z'
  assert.deepEqual(
    [first.files, first.folders],
    [['a', 'a b+'].map((key) => ({ key, sizeBytes: 3, modified })), ['b/']],
  )
  const rest = valueOf(readListPage(pageOf(`continuation-token=${encodeURIComponent(first.next ?? '')}`).body))
  assert.deepEqual([rest.files.map(({ key }) => key), rest.folders, rest.next], [['c\u0001', 'ä'], ['d/'], undefined])
  for (const body of ['<', '<Error/>', '<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>'])
    assert.equal(readListPage(utf8(body)).ok, false)
})

test('ListBuckets paginates, and shows a user all readable buckets however many there are', () => {
  const service = Service.withBucket(['ann'])
  const names = Array.from({ length: 140 }, (_, i) => `b-${100 + i}`)
  for (const name of names) service.entries('createBucket', { name })
  const allowed = names.filter((_, i) => i % 9 === 0 || i === 100)
  for (const name of allowed) service.entries('allow', { name, user: 'ann', right: 1 })
  const key = service.entries('createKey', {}, 'ann')[0]?.name ?? ''
  assert.deepEqual(textsIn(service.must('GET /', { key }), 'Buckets/Bucket/Name'), allowed)
  const pages: (readonly string[])[] = []
  for (let token: string | undefined = ''; token !== undefined;) {
    const page = service.must(`GET /?prefix=b-&max-buckets=70&continuation-token=${encodeURIComponent(token)}`)
    pages.push(textsIn(page, 'Buckets/Bucket/Name'))
    token = textsIn(page, 'ContinuationToken')[0]
  }
  assert.deepEqual(pages, [names.slice(0, 70), names.slice(70)])
  for (const most of [1, 10_000]) service.must(`GET /?max-buckets=${most}`)
})
