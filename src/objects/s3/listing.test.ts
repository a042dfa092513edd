/** Tests paginated listings against a model. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { utf8 } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { OPERATION_TIMEOUT_MS, type S3Request } from './request.ts'
import { listObjects, type Entry, type ListingRequest } from './listing.ts'
import { MemorySpace } from './memory-space.testkit.ts'
import { s3Error } from './errors.ts'
import type { Store } from './store.ts'
import { bucketKey, encodeObjectHead, headKey, putOp } from '../metadata/index.ts'

const ASK: S3Request = {
  method: 'GET',
  bucket: 'photos',
  key: '',
  origin: '',
  path: '',
  parameters: new Map(),
  fields: new Map(),
  accessKey: 'KEY',
  user: undefined,
  right: 'read',
  untilMs: 0,
}
const HEAD = encodeObjectHead({ sizeBytes: 1, etag: 'e', modifiedMs: 1, fields: [], invocation: '' })

/**
 * `read` counts the keys read. `isBehind` fails reads at a revision, like a lagging replica. Each read takes `readMs`.
 */
function bucketWith(names: readonly string[], isBehind: boolean = false, readMs: number = 0) {
  const space = new MemorySpace()
  const keys = [utf8('k/KEY'), bucketKey('photos'), ...names.map((name) => headKey('photos', name))]
  const success = keys.map((key) => putOp(key, HEAD))
  space.store.commit({ compare: [], success, failure: [] }, { untilMs: 0 }, () => {})
  space.settle()
  const counts = { reads: 0, read: 0 }
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0 }
  const store: Store = {
    ...space.store,
    read(ranges, untilMs, done) {
      counts.reads++
      nowMs += readMs
      if (isBehind && ranges.some(({ revision }) => revision > 0)) return done(s3Error('InternalError', 'too new'))
      return space.store.read(ranges, untilMs, (responses) => {
        if (responses.ok) counts.read += responses.value.at(-1)?.kvs.length ?? 0
        done(responses)
      })
    },
  }
  const list = (wanted: Omit<ListingRequest, 'after'>): readonly string[] => {
    const found: string[] = []
    for (let after: string | undefined = ''; after !== undefined;) {
      let page: { readonly entries: readonly Entry[]; readonly next: string | undefined } | undefined
      const req = { ...ASK, untilMs: nowMs + OPERATION_TIMEOUT_MS }
      listObjects(
        { store, clock },
        req,
        { ...wanted, after },
        (result) => (page = result.ok ? result.value : assert.fail()),
      )
      space.settle()
      assert.ok(page !== undefined && page.entries.length <= wanted.limit)
      assert.ok(nowMs < req.untilMs, 'the answer is late')
      found.push(...page.entries.map((entry) => ('group' in entry ? entry.group : entry.key)))
      after = page.next
    }
    return found
  }
  return { list, counts }
}

function expected(
  names: readonly string[],
  { prefix, delimiter }: Pick<ListingRequest, 'prefix' | 'delimiter'>,
): string[] {
  const entries = names
    .filter((name) => name.startsWith(prefix))
    .map((name) => {
      const at = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length)
      return at === -1 ? name : name.slice(0, at + delimiter.length)
    })
  return Array.from(new Set(entries)).sort()
}

test('a paginated listing has every key or common prefix once, in order', () => {
  const name = fc.string({ unit: fc.constantFrom('a', 'b', '/', '\u00ff'), minLength: 1, maxLength: 5 })
  const wanted = fc.record({
    prefix: fc.constantFrom('', 'a', 'a/', '\u00ff'),
    delimiter: fc.constantFrom('', '/', 'b', '/a'),
    limit: fc.integer({ min: 1, max: 5 }),
  })
  fc.assert(
    fc.property(fc.uniqueArray(name, { maxLength: 40 }), wanted, fc.boolean(), (names, asked, isBehind) => {
      assert.deepEqual(bucketWith(names, isBehind).list(asked), expected(names, asked))
    }),
    { seed: SEED },
  )
})

test('a delimited listing reads few keys under each common prefix', () => {
  const names = Array.from({ length: 3_000 }, (_, i) => `${100 + Math.floor(i / 100)}/${i % 100}`)
  const { list, counts } = bucketWith(names)
  assert.equal(list({ prefix: '', delimiter: '/', limit: 20 }).length, 30)
  assert.ok(counts.read < 150 && counts.reads < 50, JSON.stringify(counts))
  counts.reads = 0
  assert.equal(list({ prefix: '', delimiter: '', limit: 1000 }).length, 3_000)
  assert.ok(counts.reads <= 4, JSON.stringify(counts))
})

test('a listing of many common prefixes uses shorter pages when reads are slow', () => {
  const names = Array.from({ length: 4_000 }, (_, i) => `${100 + Math.floor(i / 10)}/${i % 10}`)
  assert.equal(bucketWith(names, false, 100).list({ prefix: '', delimiter: '/', limit: 1000 }).length, 400)
})
