/** Tests the S3 backup backend against servers with various quirks. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { createSimulation, type Simulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { openBucket, withDeadlines, type Target } from './index.ts'
import { errorOf, type Quirks, MemoryS3 } from './memory-s3.testkit.ts'
import type { S3Request } from './s3-requests.ts'

type Stage = {
  readonly simulation: Simulation
  readonly s3: MemoryS3
  readonly open: (prefix?: string) => Target
  readonly isWeak: () => boolean
}

function withBucket(habits: Quirks, use: (stage: Stage) => Promise<void>): () => Promise<void> {
  return async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const { world } = simulation.process('command')
    const s3 = new MemoryS3(habits)
    let isWeak = false
    const open: Stage['open'] = (prefix = '') =>
      withDeadlines(
        world,
        openBucket({
          world,
          send: s3.send,
          host: 'here',
          bucket: 'backups',
          prefix,
          signer: { id: 'a', secret: 'b' },
          onWeak: () => void (isWeak = true),
        }),
      )
    await simulation.runAsync(async () => use({ simulation, s3, open, isWeak: () => isWeak }))
  }
}

const ONE = utf8('one')
const TWO = utf8('two')

test(
  'put, get, paginated list and delete work with any character in names',
  withBucket({ pageSize: 7 }, async ({ s3, open }) => {
    const target = open('größe 1+2 %41&<a>/')
    const names = Array.from({ length: 40 }, (_, at) => `chunks/${at} ü+%2F?#${String.fromCodePoint(33 + at)}`)
    for (const name of names) assert.equal(await target.put(name, utf8(name)), true)
    await open().put('chunks/of another prefix', ONE)
    const listed = await target.list('chunks/')
    assert.deepEqual(listed.map(({ name }) => name).toSorted(), names.toSorted())
    assert.deepEqual(await target.get(names[3] ?? ''), utf8(names[3] ?? ''))
    assert.equal(listed.find(({ name }) => name === names[3])?.sizeBytes, utf8(names[3] ?? '').length)
    await target.delete(names[3] ?? '')
    await target.delete(names[3] ?? '')
    assert.equal(await target.get(names[3] ?? ''), undefined)
    assert.equal(s3.files.size, names.length)
  }),
)

for (const conditions of ['known', 'ignored', 'refused'] as const)
  test(`of two commands that begin together exactly one stores its lock, if conditions are ${conditions}`, async () => {
    let waits = 0
    const habits: Quirks = { conditions, sleep: async () => pause(waits++) }
    let pause: (count: number) => Promise<void> = async () => Promise.resolve()
    await withBucket(habits, async ({ simulation, open, s3, isWeak }) => {
      pause = async (count) => simulation.sleep((count * 37) % 900)
      for (let run = 0; run < 10; run++) {
        const claims = await Promise.all([open().put(`l${run}`, ONE, 'new'), open().put(`l${run}`, TWO, 'new')])
        assert.equal(claims.filter(Boolean).length, 1)
        assert.deepEqual(s3.files.get(`l${run}`), claims[0] ? ONE : TWO)
        assert.equal(await open().put(`l${run}`, utf8('late'), 'new'), false)
      }
      assert.equal(isWeak(), conditions !== 'known')
    })()
  })

test(
  'throttled requests are retried, and create-if-absent recognizes its own write after a lost response',
  withBucket({}, async ({ s3, open }) => {
    const target = open()
    s3.quirks = { before: (_, count) => (count % 3 === 0 ? undefined : errorOf(503, 'SlowDown')) }
    assert.equal(await target.put('a', ONE, 'new'), true)
    s3.quirks = { losesAnswer: ({ path }, count) => path.endsWith('/b') && count % 2 === 0 }
    assert.equal(await target.put('b', ONE, 'new'), true)
    assert.equal(await target.put('b', TWO, 'new'), false)
    assert.deepEqual(await target.get('b'), ONE)
  }),
)

test(
  'the conditional write probe survives throttling and lost responses',
  withBucket({}, async ({ s3, open, isWeak }) => {
    const isTried = ({ path, fields }: S3Request): boolean =>
      path.endsWith('/skein-probe') && fields.has('if-none-match')
    const habits: readonly Quirks[] = [
      { before: (request, count) => (isTried(request) && count % 2 === 0 ? errorOf(503, 'SlowDown') : undefined) },
      { losesAnswer: (request, count) => isTried(request) && count % 2 === 0 },
    ]
    for (const [at, habit] of habits.entries()) {
      s3.quirks = habit
      // One of the two runs starts on an even request count.
      for (const run of ['a', 'b']) {
        assert.equal(await open().put(`${at}${run}`, ONE, 'new'), true)
        if (run === 'a') await open().get('a')
      }
      assert.equal(isWeak(), false)
      assert.ok(s3.requests.filter(isTried).length > 2 * at + 2, 'a request was repeated')
    }
  }),
)

test(
  'a permanent error is reported with a hint, without retries',
  withBucket({}, async ({ s3, open }) => {
    const refusals = [
      [errorOf(403, 'InvalidAccessKeyId', 'no such key'), 'permission-denied', /refuses the access key: no such key/],
      [errorOf(404, 'NoSuchBucket'), 'not-found', /there is no bucket backups at here/],
      [errorOf(507, 'XMinioStorageFull'), 'disk-full', /is full/],
      [errorOf(403, 'QuotaExceeded'), 'disk-full', /is full/],
      [errorOf(301, 'PermanentRedirect', 'use eu-west-1'), 'invalid-request', /use eu-west-1/],
    ] as const
    for (const [response, code, message] of refusals) {
      const before = s3.requests.length
      s3.quirks = { before: () => response }
      await assert.rejects(open().put('a', ONE), { code, message, retryable: false })
      assert.equal(s3.requests.length, before + 1)
      await assert.rejects(open().list(''), { code })
      await assert.rejects(open().put('a', ONE, 'new'), { code })
      if (response.status !== 404) await assert.rejects(open().get('a'), { code })
    }
    s3.quirks = { before: () => errorOf(404, 'NoSuchBucket') }
    await assert.rejects(open().get('a'), { code: 'not-found' })
  }),
)

test(
  'a truncated listing is never mistaken for a complete one',
  withBucket({}, async ({ s3, open }) => {
    const page = '<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>'
    s3.quirks = { before: () => ({ status: 200, body: utf8(page) }) }
    await assert.rejects(open().list(''), { code: 'protocol-error', message: /truncated its listing/ })
    s3.quirks = { before: () => ({ status: 200, body: utf8('<html>hello</html>') }) }
    await assert.rejects(open().list(''), { code: 'protocol-error', message: /is this an S3 server/ })
  }),
)

test(
  'no delete or create-if-absent takes effect more than a minute after the call',
  withBucket({}, async ({ simulation, s3, open }) => {
    const target = open()
    await target.put('a', ONE)
    s3.quirks = { before: () => errorOf(503, 'SlowDown'), sleep: async () => simulation.sleep(15_000) }
    const beganMs = simulation.nowMs
    await assert.rejects(target.delete('a'), { code: 'timed-out' })
    assert.ok(simulation.nowMs - beganMs <= 60_000)
    const { length } = s3.requests
    await simulation.sleep(300_000)
    assert.ok(s3.requests.length <= length + 1, 'the request that waited for its turn is the last one')
    assert.deepEqual(s3.files.get('a'), ONE)
  }),
)

test(
  'requests sign no content-length, and every upload has its MD5',
  withBucket({}, async ({ s3, open }) => {
    const target = open()
    await target.put('a', ONE, 'new')
    await target.put('a', ONE)
    await Promise.all([target.get('a'), target.list(''), target.delete('a')])
    for (const { method, fields, body } of s3.requests) {
      assert.doesNotMatch(fields.get('authorization') ?? '', /content-length/)
      assert.equal(fields.get('content-length'), method === 'PUT' ? String(body.length) : undefined)
      assert.equal(
        fields.get('content-md5'),
        method === 'PUT' ? createHash('md5').update(body).digest('base64') : undefined,
      )
    }
  }),
)

test(
  'transient errors are retried whatever their status, and are not taken for a server without conditions',
  withBucket({}, async ({ s3, open, isWeak }) => {
    const statuses = { RequestTimeout: 400, BadDigest: 400, ConditionalRequestConflict: 409, InternalError: 500 }
    for (const [code, status] of Object.entries(statuses)) {
      const start = s3.requests.length
      s3.quirks = { before: (_, count) => ((count - start) % 2 === 1 ? errorOf(status, code) : undefined) }
      assert.equal(await open().put(code, ONE, 'new'), true)
    }
    const invalid = s3.requests.length + 1
    s3.quirks = { before: (_, count) => (count === invalid ? { status: 200, body: utf8('<ListBucketR') } : undefined) }
    assert.equal((await open().list('Bad')).length, 1)
    s3.quirks = { before: () => errorOf(400, 'ExpiredToken') }
    await assert.rejects(open().put('a', ONE, 'new'), { code: 'permission-denied' })
    assert.equal(isWeak(), false)
  }),
)

test(
  'a skewed clock is corrected, and the 404 page of a proxy is not a missing key',
  withBucket({}, async ({ s3, open }) => {
    const skewed = {
      ...errorOf(403, 'RequestTimeTooSkewed'),
      fields: new Map([['date', 'Tue, 01 Jan 2041 12:00:00 GMT']]),
    }
    s3.quirks = {
      before: ({ fields }) => (fields.get('x-amz-date')?.startsWith('20410101T12') === true ? undefined : skewed),
    }
    assert.equal(await open().put('a', ONE), true)
    s3.quirks = { before: () => ({ status: 404, body: utf8('404 page not found') }) }
    await assert.rejects(open().get('a'), { code: 'invalid-request' })
  }),
)

test(
  'a proxy’s own response is retried, and never counts as a stored, read, deleted or missing object',
  withBucket({}, async ({ s3, open }) => {
    const pages = [
      { status: 200, body: utf8('') },
      { status: 404, body: utf8('') },
      { status: 202, body: utf8('{}') },
      { status: 200, body: utf8('{}'), fields: new Map([['etag', 'W/"2-abc"']]) },
      {
        status: 200,
        body: utf8('<html>'),
        fields: new Map(Object.entries({ etag: '"6-1"', 'content-type': 'text/html' })),
      },
      errorOf(200, 'InternalError'),
    ]
    for (const page of pages) {
      const target = open()
      s3.quirks = { before: (_, count) => (count % 2 === 1 ? page : undefined) }
      await target.put('a', ONE, 'new')
      await target.put('a', TWO)
      assert.deepEqual(await target.get('a'), TWO)
      await target.delete('a')
      assert.equal(s3.files.has('a'), false)
    }
    s3.quirks = { before: () => pages[0] }
    await assert.rejects(open().put('a', ONE), { code: 'unreachable', message: /not with S3’s result/ })
  }),
)
