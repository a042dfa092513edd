/** Tests the validation of lifecycle rules, and expiration over time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../platform/base/index.ts'
import { encodeObjectHead, headKey } from '../../metadata/index.ts'
import { createTasks, processUptime } from '../../../platform/tasks/index.ts'
import {
  VERSIONING_RESPONSE,
  UNDELETE_RESPONSE,
  VERSIONING_REQUEST,
  UNDELETE_REQUEST,
  OBJECT_PATHS,
  type VersioningResponse,
} from '../../../protocol/wire/index.ts'
import { type TestRequest, Service, versioningBody, textsIn, valueOf } from '../service.testkit.ts'
import { DAY_MS } from '../fake-environment.testkit.ts'
import { expireUploads } from '../multipart/cleanup.ts'
import { encodeUpload, uploadKey } from '../multipart/records.ts'
import { rulesKey } from './keys.ts'
import { createRuleCache } from './rule-cache.ts'

const HOUR_MS = DAY_MS / 24
const tag = (name: string, inner: string | number): string => `<${name}>${inner}</${name}>`
const days = (count: string | number): string => tag('Expiration', tag('Days', count))
const date = (when: string): string => tag('Expiration', tag('Date', when))
const old = (count: number, most = ''): string =>
  tag('NoncurrentVersionExpiration', tag('NoncurrentDays', count) + (most && tag('NewerNoncurrentVersions', most)))
const uploads = (count: number): string => tag('AbortIncompleteMultipartUpload', tag('DaysAfterInitiation', count))
const OFF = tag('Status', 'Disabled')
const rules = (...each: readonly string[]): TestRequest => ({
  body: tag(
    'LifecycleConfiguration',
    each.map((one) => tag('Rule', one + (one.includes('<Status>') ? '' : tag('Status', 'Enabled')))).join(''),
  ),
})

/** Starts the daily lifecycle task. */
function applying(service: Service, leads = (): boolean => true): void {
  service.files.applyRules({ tasks: createTasks(service.world), uptime: processUptime(service.world.clock), leads })
}
const namesIn = ({ space }: Service, prefix: string): readonly string[] =>
  space.under(`${prefix}/photos/`).map(([key]) => key.slice(9).replace(/\0.*/s, ''))

test('ambiguous lifecycle rules are rejected, and valid ones are read back with ids', () => {
  const service = Service.withBucket()
  const id = (length: number): string => tag('ID', 'a'.repeat(length))
  const many = (count: number): TestRequest => rules(...Array.from({ length: count }, () => ''))
  const refused: Readonly<Record<string, readonly TestRequest[]>> = {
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
      ...[
        tag('Filter', 'tmp/'),
        tag('Filter', tag('And', 'tmp/')),
        tag('Prefix', tag('Value', 'tmp/')),
        tag('Prefix', '') + tag('Prefix', 'tmp/'),
        tag('Filter', '') + tag('Filter', tag('Prefix', 'tmp/')),
        tag('Prefix', 'a') + tag('Filter', tag('Prefix', 'b')),
        tag('Filter', tag('ObjectSizeLessThan', 5) + tag('And', tag('ObjectSizeLessThan', 9))),
        tag('Status', 'Enabled') + OFF,
        days(30),
        ...['&amp', '&valueOf;', '&#xD800;'].map((entity) => tag('Prefix', entity)),
        tag('NoncurrentVersionExpiration', tag('NewerNoncurrentVersions', 1)),
      ].map((one) => rules(days(1) + one)),
      rules(tag('Expiration', tag('ExpiredObjectDeleteMarker', 'True'))),
      rules(tag('Expiration', tag('Days', 1) + tag('ExpiredObjectDeleteMarker', 'true'))),
    ],
    '400 InvalidArgument': [
      ...[days(0), old(0), uploads(0), old(1, '0'), old(1, '101'), id(256)].map((one) => rules(days(1), one)),
      rules(date('2030-01-01T01:00:00Z')),
      rules(date('2030-02-30')),
      rules(id(1), id(1)),
      rules(days(1) + tag('Prefix', '&#1;')),
      rules(days(1) + tag('Filter', tag('And', tag('ObjectSizeGreaterThan', 9) + tag('ObjectSizeLessThan', 5)))),
    ],
    '400 InvalidRequest': [
      rules(tag('Prefix', 'a')),
      rules(tag('Expiration', '')),
      rules(tag('Filter', tag('ObjectSizeGreaterThan', 9)) + uploads(1)),
    ],
    '501 NotImplemented': [
      { body: tag('LifecycleConfiguration', tag('Prefix', 'a') + tag('Rule', OFF + days(1))) },
      rules(tag('Transition', '')),
      rules(tag('Filter', tag('And', tag('Tag', '')))),
    ],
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

test('an object expires on the date in x-amz-expiration, by the earliest matching rule', () => {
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

/** A bucket with expired objects, one expired upload and two live uploads. */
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

test('nothing expires on a follower', () => {
  const service = overdue(1)
  let leads = false
  applying(service, () => leads)
  service.pass(2 * HOUR_MS)
  assert.deepEqual(namesIn(service, 'o'), ['0'])
  leads = true
  service.pass(60_000)
  assert.deepEqual([namesIn(service, 'o'), namesIn(service, 'u')], [[], ['other', 'u-new']])
})

test('a clock that jumps ahead expires nothing for an hour, and nothing at all if it is corrected by then', () => {
  const service = overdue(1)
  const jumpMs = 30 * DAY_MS
  service.offsetMs -= jumpMs
  applying(service)
  const leftAfter = (stepMs: number, passedMs: number): readonly string[] => {
    service.offsetMs += stepMs
    service.pass(passedMs)
    return namesIn(service, 'o')
  }
  assert.deepEqual(leftAfter(0, 2 * HOUR_MS), ['0'])
  assert.deepEqual(leftAfter(jumpMs, HOUR_MS - 60_000), ['0'])
  assert.deepEqual(leftAfter(-jumpMs, 2 * HOUR_MS), ['0'])
  assert.deepEqual(leftAfter(jumpMs, HOUR_MS), ['0'])
  assert.deepEqual(leftAfter(0, 60_000), [])
})

test('a lifecycle run completes whichever response is lost, and spares concurrent writes', () => {
  const start = overdue(2)
  for (let at = 0, questions = 1; at < questions; at++)
    for (const event of ['lost', 'written', 'another leads']) {
      const service = new Service(start)
      let [asked, leads] = [0, true]
      service.onRequest = () => {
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

test('a multi-page scan keeps delete markers that hide versions, and the configured number of noncurrent versions', () => {
  const service = Service.withBucket()
  const head = encodeObjectHead({ sizeBytes: 1, etag: 'a', modifiedMs: 0, fields: [], invocation: '' })
  // The delete marker of `b` is the last entry of the first page, and the second page ends among the versions of `d`.
  for (let i = 0; i < 499; i++) service.plant(headKey('photos', `a${i}`), head)
  for (let i = 0; i < 496; i++) service.plant(headKey('photos', `c${i}`), head)
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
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

test('incomplete uploads expire after a week and completed upload records after a day, across pages', () => {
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
  expireUploads(service.world, {
    tasks: createTasks(service.world),
    uptime: processUptime(service.world.clock),
    store: service.store,
    leads: () => leads,
  })
  const leftAfter = (ms: number): number => (service.pass(ms), namesIn(service, 'u').length)
  assert.deepEqual([DAY_MS, HOUR_MS, 6 * DAY_MS - HOUR_MS].map(leftAfter), [151, 1, 1])
  leads = false
  assert.equal(leftAfter(HOUR_MS), 1)
  leads = true
  assert.deepEqual([leftAfter(HOUR_MS), service.space.under('p/')], [0, []])
  service.checkBlobs()
})

test('the rule cache follows writes and deletions by other servers', () => {
  const known = createRuleCache()
  const stored = (bucket: string) => ({
    key: rulesKey(bucket),
    value: new TextEncoder().encode(String(rules(days(1)).body)),
    createRevision: 1,
    modRevision: 1,
    version: 1,
    lease: 0n,
  })
  const ending = (): readonly string[] =>
    ['a', 'b'].filter(
      (bucket) => known.expirationHeaders({ bucket, key: '' }, { sizeBytes: 0, modifiedMs: 0 }).length > 0,
    )
  known.follower.onChange({ stored: stored('a'), isDeleted: false, before: undefined })
  assert.deepEqual(ending(), ['a'])
  known.follower.onRead([stored('b')])
  assert.deepEqual(ending(), ['b'])
  known.follower.onChange({ stored: stored('b'), isDeleted: true, before: undefined })
  assert.deepEqual(ending(), [])
})

function keep(service: Service, act: string, count = 0): VersioningResponse {
  const response = service.call(OBJECT_PATHS.keep, VERSIONING_REQUEST.encode({ bucket: 'photos', act, days: count }))
  return typeof response === 'string' ? assert.fail(response) : valueOf(VERSIONING_RESPONSE.decode(response))
}

const NAMES = ['Copy of', 'Copyright', 'tmp/&large', 'tmp/small']

/** Returns which of `NAMES` the bucket's rules expire within three days. */
function expired(service: Service): readonly string[] {
  for (const name of NAMES)
    service.must(`PUT /photos/${encodeURIComponent(name)}`, { body: name.endsWith('large') ? 'large' : '' })
  service.nowMs += 3 * DAY_MS
  applying(service)
  service.pass(HOUR_MS + 120_000)
  return NAMES.filter((name) => !namesIn(service, 'o').includes(name))
}

const TMP = tag('Prefix', 'tmp/')
const IN_TMP = ['tmp/&large', 'tmp/small']
/** Filters that Skein up to 0.4.0 read only partly. */
const SPREAD: readonly (readonly [filter: string, selected: readonly string[]])[] = [
  [TMP + tag('Filter', ''), IN_TMP],
  [TMP + tag('Filter', tag('Prefix', '')), IN_TMP],
  [tag('Filter', TMP + tag('And', '')), IN_TMP],
  [TMP + tag('Filter', tag('ObjectSizeLessThan', 3)), ['tmp/small']],
  [tag('Filter', tag('ObjectSizeGreaterThan', 3) + tag('And', TMP)), ['tmp/&large']],
]

test('every condition of a new rule counts exactly as it was sent', () => {
  for (const [filter, selected] of [
    ...SPREAD,
    [tag('Filter', `\n  ${tag('Prefix', 'Copy ')}\n`), ['Copy of']],
    [tag('Prefix', ' '), []],
    [tag('Prefix', '<![CDATA[tmp/&]]>'), ['tmp/&large']],
    ['<Prefix note=">">tmp/&#38;</Prefix>', ['tmp/&large']],
  ] as const) {
    const service = Service.withBucket()
    service.must('PUT /photos?lifecycle', rules(tag('ID', '') + filter + days(1)))
    // `bucket versions` rewrites all rules. No flaws means that an older server interprets them the same way.
    assert.deepEqual(keep(service, 'on', 30).flaws, [], filter)
    assert.deepEqual(expired(service), selected, filter)
    assert.equal(textsIn(service.must('GET /photos?lifecycle'), 'Rule/ID').length, 2)
  }
})

test('a rule that an older version has stored never expires more than it did, and is reported', () => {
  for (const [filter, selected] of [
    ...SPREAD,
    [tag('Prefix', 'Copy') + tag('Filter', TMP), IN_TMP],
    [tag('Filter', tag('Prefix', '') + TMP), IN_TMP],
    [tag('Filter', '') + tag('Filter', TMP), IN_TMP],
    [tag('Filter', 'tmp/'), []],
    [tag('Prefix', tag('Value', 'tmp/')), []],
  ] as const) {
    const service = Service.withBucket()
    const stored = rules(tag('ID', 'old') + filter + days(1), tag('ID', 'fine') + tag('ID', '') + TMP + days(9))
    service.plant(rulesKey('photos'), utf8(String(stored.body)))
    assert.deepEqual(
      keep(service, 'show').flaws.map(({ id }) => id),
      ['old'],
      filter,
    )
    assert.deepEqual(expired(service), selected, filter)
  }
})

test('a stored rule with NewerNoncurrentVersions alone stays without effect, and is reported', () => {
  const service = Service.withBucket()
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  const stored = rules(tag('ID', 'few') + tag('NoncurrentVersionExpiration', tag('NewerNoncurrentVersions', 1)))
  service.plant(rulesKey('photos'), utf8(String(stored.body)))
  for (let i = 0; i < 4; i++) service.must('PUT /photos/a')
  assert.deepEqual([expired(service), namesIn(service, 'v')], [[], ['a', 'a', 'a']])
  const flaws = [{ id: 'few', flaw: 'NewerNoncurrentVersions has no effect without NoncurrentDays.' }]
  assert.deepEqual(keep(service, 'show'), { state: 'on', days: 0, rules: [], flaws })
})

test('the retention of a bucket takes all its rules into account', () => {
  const service = Service.withBucket()
  const retention = (...each: readonly string[]): readonly unknown[] => {
    service.must('PUT /photos?lifecycle', rules(...each))
    const { days: count, rules: listed } = keep(service, 'on', 30)
    return [count, ...listed.map(({ id }) => id)]
  }
  assert.deepEqual(retention(OFF + old(1), uploads(1)), [30])
  assert.deepEqual(retention(tag('ID', 'all') + old(2)), [2, 'all', 'skein-versions'])
  assert.deepEqual(retention(tag('ID', 'tmp') + TMP + old(2), tag('ID', 'few') + old(1, '3')), [30, 'tmp', 'few'])
  assert.deepEqual(retention(tag('ID', 'current') + days(5)), [30, 'current'])
})

test('undelete says when a rule will expire each object again, and it does so then', () => {
  const service = Service.withBucket()
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  service.must(
    'PUT /photos?lifecycle',
    rules(tag('ID', 'tidy') + TMP + days(1), tag('ID', 'late') + tag('Prefix', 'Copyr') + days(9)),
  )
  assert.deepEqual(expired(service), IN_TMP)
  for (const name of ['Copy%20of', 'Copyright']) service.must(`DELETE /photos/${name}`)
  const asked = {
    bucket: 'photos',
    prefix: utf8(''),
    after: utf8(''),
    withinMs: DAY_MS,
    withExpired: true,
    keepsPrivate: false,
    isExact: false,
  }
  for (const isDryRun of [true, false]) {
    const response = service.call(OBJECT_PATHS.undelete, UNDELETE_REQUEST.encode({ ...asked, isDryRun }))
    assert.deepEqual(valueOf(UNDELETE_RESPONSE.decode(response as Uint8Array)).expirations, [
      { key: 'Copyright', rule: 'late', atMs: Date.UTC(2026, 0, 11), isDue: false },
      ...IN_TMP.map((key) => ({ key, rule: 'tidy', atMs: Date.UTC(2026, 0, 5), isDue: true })),
    ])
  }
  service.pass(Date.UTC(2026, 0, 5) - service.world.clock.wallMs() - 1)
  assert.deepEqual(namesIn(service, 'o'), NAMES)
  service.pass(120_000)
  assert.deepEqual(namesIn(service, 'o'), ['Copy of', 'Copyright'])
})

test('a multipart upload lasts as long as its rule says, and its object names its expiration', () => {
  const service = Service.withBucket()
  service.must('PUT /photos?lifecycle', rules(TMP + uploads(30) + days(1)))
  const upload = textsIn(service.must('POST /photos/tmp/a?uploads'), 'UploadId').join()
  service.must('POST /photos/other?uploads')
  service.nowMs += 8 * DAY_MS
  expireUploads(service.world, {
    tasks: createTasks(service.world),
    uptime: processUptime(service.world.clock),
    store: service.store,
    leads: () => true,
  })
  service.pass(2 * HOUR_MS)
  assert.deepEqual(namesIn(service, 'u'), ['tmp/a'])
  const { etag = '' } = service.must(`PUT /photos/tmp/a?uploadId=${upload}&partNumber=1`, { body: 'part' }).fields
  const body = tag('CompleteMultipartUpload', tag('Part', tag('PartNumber', 1) + tag('ETag', etag)))
  const { fields } = service.must(`POST /photos/tmp/a?uploadId=${upload}`, { body })
  assert.match(fields['x-amz-expiration'] ?? '', /11 Jan 2026/)
})

test('a rule that is deleted during a pass expires nothing beyond the current page', () => {
  const service = overdue(510)
  let isDeleted = false
  service.onRecord = (key) => {
    if (isDeleted || !key.startsWith('o/')) return
    isDeleted = true
    service.onRequest = () => {
      service.onRequest = () => {}
      new Service(service, service.space).must('DELETE /photos?lifecycle')
    }
  }
  applying(service)
  service.pass(2 * HOUR_MS)
  assert.deepEqual([namesIn(service, 'o').length, namesIn(service, 'u').length], [10, 3])
})

test('a scan that takes longer than any leader leads still reaches the last object', () => {
  const service = Service.withBucket()
  service.must('PUT /photos?lifecycle', rules(tag('Prefix', 'z') + days(1)))
  const head = encodeObjectHead({ sizeBytes: 1, etag: 'a', modifiedMs: 0, fields: [], invocation: '' })
  for (let i = 0; i < 2_600; i++) service.plant(headKey('photos', `${i}`), head)
  service.plant(headKey('photos', 'z'), head)
  service.nowMs += 2 * DAY_MS
  let requestsLeft = 0
  applying(service, () => requestsLeft > 0)
  service.pass(2 * HOUR_MS)
  service.onRequest = () => {
    requestsLeft--
    service.nowMs += 2_000
    return 'answered'
  }
  let leaders = 0
  for (; leaders < 10 && namesIn(service, 'o').includes('z'); leaders++) {
    requestsLeft = 8
    service.pass(HOUR_MS / 4)
  }
  assert.ok(leaders > 1 && leaders < 10, `${leaders} leaders`)
})
