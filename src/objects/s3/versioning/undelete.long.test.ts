/** Tests undelete and lifecycle expiration against a model. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, utf8 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { accessKeyKey, putOp } from '../../metadata/index.ts'
import { internalRequest, type S3Request } from '../request.ts'
import { addBucket } from '../buckets.ts'
import { contentIn, contentSpace } from '../content-space.testkit.ts'
import { deleteObject, getObject, putObject } from '../objects.ts'
import { readRules, withVersionsRule } from '../lifecycle/configuration.ts'
import { storedRules, type LifecycleRule } from '../lifecycle/rules.ts'
import { scanBucket } from '../lifecycle/bucket-scan.ts'
import type { OperationContext } from '../context.ts'
import type { BucketCounts } from '../../../protocol/wire/index.ts'
import { listVersions, type VersionsPage } from './listing.ts'
import { setVersioning } from './bucket-versioning.ts'
import { undelete, type Undeletion } from './undelete.ts'

const DAY_MS = 86_400_000

const askOf = (method: string, key: string): S3Request => ({
  ...internalRequest({ bucket: 'photos', key, user: undefined, untilMs: 1 }),
  method,
})

/** A versioned bucket and a manual clock. */
function bench(isKept: boolean = true) {
  const { space, context: plain } = contentSpace()
  const time = { nowMs: 100 * DAY_MS }
  const context: OperationContext = { ...plain, clock: { wallMs: () => time.nowMs, monotonicMs: () => 0 } }
  const now = <T>(start: (done: (result: T) => void) => void): T => {
    const told: T[] = []
    start((result) => void told.push(result))
    space.settle()
    assert.equal(told.length, 1)
    return told[0] as T
  }
  const request = { compare: [], success: [putOp(accessKeyKey('KEY'), EMPTY)], failure: [] }
  now((done) => space.store.commit(request, { untilMs: 0 }, done))
  now((done) => addBucket(context, { bucket: 'photos', untilMs: 0 }, done))
  if (isKept) now((done) => setVersioning(context, { bucket: 'photos', untilMs: 0 }, true, done))
  const put = (key: string, body: string): void => {
    const bytes = utf8(body)
    const content = { bytes, blob: undefined, sizeBytes: bytes.length, etag: body, checksums: [] }
    assert.ok(now<{ ok: boolean }>((done) => putObject(context, askOf('PUT', key), content, done)).ok)
  }
  const remove = (key: string): void => {
    assert.ok(now<{ ok: boolean }>((done) => deleteObject(context, askOf('DELETE', key), done)).ok)
  }
  const read = (key: string): string | undefined => {
    const response = now<Parameters<Parameters<typeof getObject>[2]>[0]>((done) =>
      getObject(context, askOf('GET', key), done),
    )
    return response.ok ? new TextDecoder().decode(contentIn(response.value)) : undefined
  }
  const bringBack = (asked: Partial<Undeletion>): readonly string[] => {
    const all = {
      prefix: '',
      after: '',
      sinceMs: 0,
      withExpired: false,
      keepsPrivate: false,
      isDryRun: false,
      ...asked,
    }
    const done = now<Parameters<Parameters<typeof undelete>[3]>[0]>((told) =>
      undelete(context, askOf('POST', ''), all, told),
    )
    return done.ok ? done.value.keys : assert.fail(done.error.message)
  }
  const list = (): readonly string[] => {
    const wanted = { prefix: '', delimiter: '', after: '', afterVersion: '', limit: 1000 }
    const page = now<{ ok: true; value: VersionsPage } | { ok: false }>((done) =>
      listVersions(context, askOf('GET', ''), wanted, done),
    )
    return (page.ok ? page.value.entries : assert.fail()).map((entry) =>
      'key' in entry ? `${entry.key} ${entry.head.isMarker ? 'deleted' : entry.head.etag}` : '',
    )
  }
  /** Runs a lifecycle scan, and returns the counts and sizes of the remaining current and noncurrent versions. */
  const walk = (rules: readonly LifecycleRule[]): readonly number[] => {
    const moment = { nowMs: time.nowMs, dayMs: DAY_MS }
    const shouldContinue = (): boolean => true
    const whole = {
      context,
      bucket: 'photos',
      rules,
      time: moment,
      shouldContinue,
      pause: (_ms: number, then: () => void) => then(),
    }
    const left = now<{ ok: true; value: BucketCounts } | { ok: false }>((done) => scanBucket(whole, done))
    const { objects, bytes, oldVersions, oldBytes } = left.ok ? left.value : assert.fail()
    return [objects, bytes, oldVersions, oldBytes]
  }
  return { context, now, time, put, remove, read, bringBack, list, walk }
}

test('undelete restores objects deleted since the given time, and no earlier ones', () => {
  const step = fc.record({ key: fc.constantFrom('a', 'a\0', 'b/c', 'd'), isDeletion: fc.boolean() })
  const history = fc.array(step, { maxLength: 30, size: 'max' })
  fc.assert(
    fc.property(history, fc.nat(30), fc.boolean(), (steps, since, isDryRun) => {
      const { time, put, remove, read, bringBack } = bench()
      const newest = new Map<string, string>()
      const deletedAt = new Map<string, number>()
      for (const [at, { key, isDeletion }] of steps.entries()) {
        time.nowMs += 1_000
        if (isDeletion) {
          remove(key)
          // Deleting a deleted or missing object does not change its deletion time.
          if (newest.has(key) && !deletedAt.has(key)) deletedAt.set(key, at)
        } else {
          put(key, `${at}`)
          newest.set(key, `${at}`)
          deletedAt.delete(key)
        }
      }
      const sinceMs = 100 * DAY_MS + (since + 1) * 1_000 - 500
      const expected = Array.from(deletedAt)
        .filter(([, at]) => at >= since)
        .map(([name]) => name)
        .sort()
      assert.deepEqual(bringBack({ sinceMs, isDryRun }), expected)
      for (const [name, content] of newest)
        assert.equal(read(name), !deletedAt.has(name) || (!isDryRun && expected.includes(name)) ? content : undefined)
      if (!isDryRun) assert.deepEqual(bringBack({ sinceMs }), [])
    }),
    { seed: SEED, numRuns: 200 },
  )
})

test('undelete preserves a concurrent write', () => {
  const { context, now, put, remove, read } = bench()
  put('a', 'old')
  remove('a')
  const content = { bytes: utf8('new'), blob: undefined, sizeBytes: 3, etag: 'new', checksums: [] }
  const commit: OperationContext['store']['commit'] = (...given) =>
    putObject(context, askOf('PUT', 'a'), content, () => context.store.commit(...given))
  const all = { prefix: '', after: '', sinceMs: 0, withExpired: false, keepsPrivate: false, isDryRun: false }
  now((done) => undelete({ ...context, store: { ...context.store, commit } }, askOf('POST', ''), all, done))
  assert.equal(read('a'), 'new')
})

const rulesIn = (rule: string): readonly LifecycleRule[] => {
  const xml = `<LifecycleConfiguration><Rule><Status>Enabled</Status>${rule}</Rule></LifecycleConfiguration>`
  const read = readRules(utf8(xml), () => 'id')
  return read.ok ? storedRules(read.value) : assert.fail(read.error.message)
}

test('noncurrent versions expire after their days, and a delete marker once no versions remain', () => {
  const { time, put, remove, list, walk } = bench()
  const own = storedRules(withVersionsRule(undefined, 30))
  put('cat', 'one')
  put('dog', 'one')
  time.nowMs += 10 * DAY_MS
  put('cat', 'two')
  remove('dog')
  time.nowMs += 29 * DAY_MS
  assert.deepEqual(walk(own), [1, 3, 2, 6])
  assert.deepEqual(list(), ['cat two', 'cat one', 'dog deleted', 'dog one'])
  time.nowMs += 2 * DAY_MS
  assert.deepEqual(walk(own), [1, 3, 0, 0])
  assert.deepEqual(list(), ['cat two', 'dog deleted'])
  walk(own)
  assert.deepEqual(list(), ['cat two'])
})

test('current versions expire by age, and are undeleted only with withExpired', () => {
  const { time, put, read, bringBack, list, walk } = bench()
  const rules = rulesIn('<Filter><Prefix>log/</Prefix></Filter><Expiration><Days>3</Days></Expiration>')
  for (const key of ['log/a', 'log/b', 'logs']) put(key, 'x')
  time.nowMs += 2 * DAY_MS
  put('log/b', 'y')
  time.nowMs += 2 * DAY_MS
  const sinceMs = time.nowMs
  walk(rules)
  assert.deepEqual(list(), ['log/a deleted', 'log/a x', 'log/b y', 'log/b x', 'logs x'])
  assert.deepEqual(bringBack({ sinceMs }), [])
  assert.deepEqual(bringBack({ sinceMs, withExpired: true, keepsPrivate: false }), ['log/a'])
  assert.equal(read('log/a'), 'x')
})

test('NewerNoncurrentVersions retains that many versions, not counting delete markers', () => {
  const { time, put, remove, list, walk } = bench()
  const number = '<NewerNoncurrentVersions>2</NewerNoncurrentVersions>'
  const rules = rulesIn(
    `<Filter/><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>${number}</NoncurrentVersionExpiration>`,
  )
  for (const body of ['1', '2', '3', '4']) {
    put('cat', body)
    if (body === '3') remove('cat')
  }
  time.nowMs += 3 * DAY_MS
  walk(rules)
  assert.deepEqual(list(), ['cat 4', 'cat deleted', 'cat 3', 'cat 2'])
})

test('expired objects in an unversioned bucket are deleted', () => {
  const { time, put, list, walk } = bench(false)
  put('cat', 'x')
  time.nowMs += 3 * DAY_MS
  put('dog', 'x')
  walk(rulesIn('<Prefix></Prefix><Expiration><Days>1</Days></Expiration>'))
  assert.deepEqual(list(), ['dog x'])
})

test('an error in the middle of a page truncates it, so that no restored object goes unreported', () => {
  const { context, now, put, remove } = bench()
  for (const key of ['a', 'b']) put(key, key)
  for (const key of ['a', 'b']) remove(key)
  let commits = 0
  const commit: OperationContext['store']['commit'] = (request, options, done) =>
    ++commits === 2
      ? done({ ok: false, error: { code: 'SlowDown', message: '' } })
      : context.store.commit(request, options, done)
  const page = (after: string): unknown =>
    now((done) => {
      const asked = { prefix: '', after, sinceMs: 0, withExpired: false, keepsPrivate: false, isDryRun: false }
      undelete({ ...context, store: { ...context.store, commit } }, askOf('POST', ''), asked, done)
    })
  assert.deepEqual(page(''), { ok: true, value: { keys: ['a'], expirations: [], withheld: [], next: 'a' } })
  assert.deepEqual(page('a'), { ok: true, value: { keys: ['b'], expirations: [], withheld: [], next: undefined } })
})
