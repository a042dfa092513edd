/** Which rules a bucket takes, and what they end as days go by. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeObjectHead, headKey } from '../../files/index.ts'
import { createTasks } from '../../tasks/index.ts'
import { type Sent, Service, switching, textsIn } from '../service.testkit.ts'
import { DAY_MS } from '../surroundings.testkit.ts'
import { endOldUploads } from '../uploads/ending.ts'
import { encodeUpload, uploadKey } from '../uploads/records.ts'
import { rulesKey } from './keys.ts'
import { rememberRules } from './known-rules.ts'

const HOUR_MS = DAY_MS / 24
const tag = (name: string, inner: string | number): string => `<${name}>${inner}</${name}>`
const days = (count: string | number): string => tag('Expiration', tag('Days', count))
const date = (when: string): string => tag('Expiration', tag('Date', when))
const old = (count: number, most = ''): string =>
  tag('NoncurrentVersionExpiration', tag('NoncurrentDays', count) + (most && tag('NewerNoncurrentVersions', most)))
const uploads = (count: number): string => tag('AbortIncompleteMultipartUpload', tag('DaysAfterInitiation', count))
const OFF = tag('Status', 'Disabled')
const rules = (...each: readonly string[]): Sent => ({
  body: tag(
    'LifecycleConfiguration',
    each.map((one) => tag('Rule', one + (one.includes('<Status>') ? '' : tag('Status', 'Enabled')))).join(''),
  ),
})

/** Begins the daily work of a server. */
function applying(service: Service, leads = (): boolean => true): void {
  service.files.applyRules({ tasks: createTasks(service.world), leads })
}
const namesIn = ({ space }: Service, prefix: string): readonly string[] =>
  space.under(`${prefix}/photos/`).map(([key]) => key.slice(9).replace(/\0.*/s, ''))

test('rules that could end something else than was meant are refused, and others are read back with ids', () => {
  const service = Service.withBucket()
  const id = (length: number): string => tag('ID', 'a'.repeat(length))
  const many = (count: number): Sent => rules(...Array.from({ length: count }, () => ''))
  const refused: Readonly<Record<string, readonly Sent[]>> = {
    '400 MalformedXML': [
      { body: '<' },
      { body: tag('Other', tag('Rule', OFF)) },
      many(0),
      many(1001),
      rules(tag('Status', 'On')),
      ...[days('1.5'), days(-1), days(''), old(1, 'x'), tag('Filter', tag('ObjectSizeLessThan', '1 MB'))].map((one) =>
        rules(one),
      ),
      rules(tag('Expiration', tag('Days', 1) + tag('Date', '2030-01-01'))),
      rules(tag('Expiration', tag('Days', 1) + tag('ExpiredObjectDeleteMarker', 'true'))),
    ],
    '400 InvalidArgument': [
      ...[days(0), old(0), uploads(0), old(1, '0'), old(1, '101'), id(256)].map((one) => rules(days(1), one)),
      rules(date('2030-01-01T01:00:00Z')),
      rules(date('2030-02-30')),
      rules(id(1), id(1)),
    ],
    '501 NotImplemented': [rules(tag('Transition', '')), rules(tag('Filter', tag('And', tag('Tag', ''))))],
  }
  for (const [outcome, all] of Object.entries(refused))
    for (const sent of all)
      assert.equal(service.ask('PUT /photos?lifecycle', sent).outcome, outcome, String(sent.body).slice(0, 200))
  assert.deepEqual(service.space.under('r/'), [])
  service.must('PUT /photos?lifecycle', rules(id(255) + old(1, '1'), old(7, '100')))
  const read = service.must('GET /photos?lifecycle')
  assert.deepEqual(
    textsIn(read, 'Rule/ID').map((one) => one.length),
    [255, 24],
  )
  assert.deepEqual(textsIn(read, 'Rule/NoncurrentVersionExpiration/NoncurrentDays'), ['1', '7'])
})

test('an object ends in the night that its answers name, by the earliest rule that covers it', () => {
  const service = Service.withBucket()
  const sizes = tag('And', tag('Prefix', 's') + tag('ObjectSizeGreaterThan', 2) + tag('ObjectSizeLessThan', 4))
  service.must(
    'PUT /photos?lifecycle',
    rules(
      tag('ID', 'late') + tag('Prefix', 's') + days(2),
      tag('ID', 'by size') + tag('Filter', sizes) + days(1),
      tag('ID', 'date') + tag('Filter', tag('Prefix', 'd')) + date('2026-01-02T00:00:00.000Z'),
      OFF + days(1),
    ),
  )
  const objects = {
    d: ['', 'Fri, 02', 'date'],
    kept: ['1'],
    s2: ['12', 'Sun, 04', 'late'],
    s3: ['123', 'Sat, 03', 'by%20size'],
    s4: ['1234', 'Sun, 04', 'late'],
  }
  for (const [name, [body = '', day, id]] of Object.entries(objects)) {
    const told = [service.must(`PUT /photos/${name}`, { body }), service.must(`HEAD /photos/${name}`)]
    const wanted = day && `expiry-date="${day} Jan 2026 00:00:00 GMT", rule-id="${id}"`
    assert.deepEqual(
      told.map(({ fields }) => fields['x-amz-expiration']),
      [wanted, wanted],
    )
  }
  applying(service)
  const counted = (): readonly number[] => service.entries('listBuckets').flatMap((one) => [one.objects, one.bytes])
  service.pass(12 * HOUR_MS - 1)
  assert.deepEqual(counted(), [0, 0])
  let left = Object.keys(objects)
  for (const [ended, counts] of [
    [['d'], [4, 10]],
    [['s3'], [3, 7]],
    [
      ['s2', 's4'],
      [1, 1],
    ],
  ] as const) {
    assert.deepEqual(namesIn(service, 'o'), left)
    service.pass(60_001)
    left = left.filter((name) => !(ended as readonly string[]).includes(name))
    assert.deepEqual([namesIn(service, 'o'), counted()], [left, counts])
    const noted = service.space.under('n/')
    service.pass(DAY_MS - 60_001)
    assert.deepEqual(service.space.under('n/'), noted)
  }
  service.must('DELETE /photos?lifecycle')
  assert.equal(service.must('PUT /photos/s').fields['x-amz-expiration'], undefined)
})

/** A bucket with objects and an upload that have ended, and two uploads that have not. */
function overdue(count: number): Service {
  const service = Service.withBucket()
  service.must('PUT /films')
  service.must('PUT /photos?lifecycle', rules(days(1), OFF + uploads(1), tag('Prefix', 'u') + uploads(1)))
  const head = encodeObjectHead({ sizeBytes: 1, etag: 'a', modifiedMs: 0, fields: [], invocation: '' })
  for (let i = 0; i < count; i++) service.plant(headKey('photos', `${i}`), head)
  for (const name of ['other', 'u']) service.must(`POST /photos/${name}?uploads`)
  service.nowMs += 2 * DAY_MS
  service.must('POST /photos/u-new?uploads')
  return service
}

test('nothing ends on a server that does not lead, or within an hour after its clock has jumped', () => {
  const service = overdue(1)
  let leads = false
  applying(service, () => leads)
  service.pass(2 * HOUR_MS)
  leads = true
  service.offsetMs += 60_000
  service.pass(HOUR_MS)
  assert.deepEqual(namesIn(service, 'o'), ['0'])
  service.pass(60_000)
  assert.deepEqual([namesIn(service, 'o'), namesIn(service, 'u')], [[], ['other', 'u-new']])
})

test('a night’s work is finished whichever answer is lost, and spares what is written meanwhile', () => {
  const start = overdue(2)
  for (let at = 0, questions = 1; at < questions; at++)
    for (const event of ['lost', 'written', 'another leads']) {
      const service = new Service(start)
      let [asked, leads] = [0, true]
      service.onQuestion = () => {
        if (asked++ !== at) return 'answered'
        if (event === 'written') new Service(service, service.space).must('PUT /photos/1')
        leads = event !== 'another leads'
        return event === 'lost' ? 'lost before' : 'answered'
      }
      applying(service, () => leads)
      service.pass(HOUR_MS + 60_000)
      if (event === 'written') questions = Math.min(asked, 12)
      leads = true
      service.pass(180_000)
      const wanted = [event === 'written' ? ['1'] : [], ['other', 'u-new'], 2]
      assert.deepEqual(
        [namesIn(service, 'o'), namesIn(service, 'u'), service.space.under('n/').length],
        wanted,
        `${event} ${at}`,
      )
    }
})

test('a walk of several pages keeps a marker that hides something, and as many old versions as it is told', () => {
  const service = Service.withBucket()
  const head = encodeObjectHead({ sizeBytes: 1, etag: 'a', modifiedMs: 0, fields: [], invocation: '' })
  // The marker of `b` is the last entry of the first page, and the second one ends among the versions of `d`.
  for (let i = 0; i < 499; i++) service.plant(headKey('photos', `a${i}`), head)
  for (let i = 0; i < 496; i++) service.plant(headKey('photos', `c${i}`), head)
  service.must('PUT /photos?versioning', switching('Enabled'))
  for (const line of ['PUT b', 'DELETE b', 'DELETE e', 'DELETE f']) service.must(line.replace(' ', ' /photos/'))
  for (let i = 0; i < 30; i++) service.must('PUT /photos/d', { body: 'ab' })
  const markers = tag('Expiration', tag('ExpiredObjectDeleteMarker', 'true'))
  service.must(
    'PUT /photos?lifecycle',
    rules(old(1, '2'), tag('Prefix', 'b') + markers, tag('Prefix', 'e') + markers, OFF + markers),
  )
  service.nowMs += 2 * DAY_MS
  applying(service)
  service.pass(HOUR_MS + 120_000)
  assert.deepEqual(
    [namesIn(service, 'z'), namesIn(service, 'v')],
    [
      ['b', 'f'],
      ['b', 'd', 'd'],
    ],
  )
  const counts = service.entries('listBuckets').map((one) => [one.objects, one.bytes, one.oldVersions, one.oldBytes])
  assert.deepEqual(counts, [[996, 997, 3, 4]])
})

test('open uploads end after a week and answers of finished ones after a day, however many there are', () => {
  const service = Service.withBucket()
  const upload = textsIn(service.must('POST /photos/open?uploads'), 'UploadId').join()
  service.must(`PUT /photos/open?uploadId=${upload}&partNumber=1`, { body: 'part' })
  const finished = {
    createdMs: service.world.clock.wallMs(),
    fields: [],
    etag: 'a',
    algorithm: '',
    checksumType: '',
    version: '',
  }
  for (let i = 0; i < 150; i++) service.plant(uploadKey('photos', `${i}`, 'f'.repeat(32)), encodeUpload(finished))
  let leads = true
  endOldUploads(service.world, createTasks(service.world), service.store, () => leads)
  const leftAfter = (ms: number): number => (service.pass(ms), namesIn(service, 'u').length)
  assert.deepEqual([DAY_MS, HOUR_MS, 6 * DAY_MS - HOUR_MS].map(leftAfter), [151, 1, 1])
  leads = false
  assert.equal(leftAfter(HOUR_MS), 1)
  leads = true
  assert.deepEqual([leftAfter(HOUR_MS), service.space.under('p/')], [0, []])
  service.checkBlobs()
})

test('a server knows the rules that others write and delete', () => {
  const known = rememberRules()
  const stored = (bucket: string) => ({
    key: rulesKey(bucket),
    value: new TextEncoder().encode(String(rules(days(1)).body)),
    createRevision: 1,
    modRevision: 1,
    version: 1,
    lease: 0n,
  })
  const ending = (): readonly string[] =>
    ['a', 'b'].filter((bucket) => known.fieldsFor({ bucket, key: '' }, { sizeBytes: 0, modifiedMs: 0 }).length > 0)
  known.follower.onChange({ stored: stored('a'), isDeleted: false, before: undefined })
  assert.deepEqual(ending(), ['a'])
  known.follower.onRead([stored('b')])
  assert.deepEqual(ending(), ['b'])
  known.follower.onChange({ stored: stored('b'), isDeleted: true, before: undefined })
  assert.deepEqual(ending(), [])
})
