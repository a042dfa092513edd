/** Model-based test of random object requests and grants. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, ok } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { accessKeyKey, decodeBlobList, deleteOp, putOp } from '../metadata/index.ts'
import type { S3Response } from './response.ts'
import type { S3Request } from './request.ts'
import { addBucket } from './buckets.ts'
import { contentIn, contentSpace } from './content-space.testkit.ts'
import { copyObject } from './copy-object.ts'
import { addGrant, readGrants, removeGrant } from './grants.ts'
import type { MemorySpace } from './memory-space.testkit.ts'
import { deleteObject, getObject, putObject } from './objects.ts'
import type { S3Error } from './errors.ts'

const BUCKETS = ['cats', 'dogs'] as const
const KEYS = ['a', 'a/b'] as const
/** Larger objects go into blobs. */
const INLINE_BYTES = 4
const USER = 5

type Place = { readonly bucket: (typeof BUCKETS)[number] | 'none'; readonly key: (typeof KEYS)[number] }
type Condition = '' | 'same' | 'other' | 'any'
type Step = Place & {
  readonly type: 'put' | 'get' | 'head' | 'copy' | 'replace' | 'delete' | 'grant' | 'withdraw' | 'revoke' | 'restore'
  readonly size: number
  readonly ifMatch: Condition
  readonly ifNoneMatch: Condition
  readonly from: number
  readonly isUser: boolean
  readonly grant: 'read' | 'readwrite'
  readonly source: Place
}
type Stored = { readonly bytes: Uint8Array; readonly etag: string; readonly of: string }

const place = {
  bucket: fc.constantFrom(...BUCKETS, ...BUCKETS, ...BUCKETS, 'none' as const),
  key: fc.constantFrom(...KEYS),
}
const condition = fc.constantFrom<Condition>('', '', '', 'same', 'other', 'any')
const step: fc.Arbitrary<Step> = fc.record({
  ...place,
  type: fc.constantFrom<Step['type']>(
    ...(['put', 'put', 'put', 'get', 'get', 'get', 'head', 'copy', 'copy', 'replace', 'delete'] as const),
    ...(['grant', 'grant', 'withdraw', 'revoke', 'restore', 'restore'] as const),
  ),
  size: fc.nat(9),
  ifMatch: condition,
  ifNoneMatch: condition,
  from: fc.integer({ min: -3, max: 9 }),
  isUser: fc.boolean(),
  grant: fc.constantFrom('read', 'readwrite'),
  source: fc.record(place),
})

type Reply = { readonly ok: true; readonly value: S3Response } | { readonly ok: false; readonly error: S3Error }

const nameOf = ({ bucket, key }: Place): string => `${bucket}/${key}`
const reads = ({ type }: Step): boolean => type === 'get' || type === 'head'
const copies = ({ type }: Step): boolean => type === 'copy' || type === 'replace'
const sourceOf = (one: Step): Place => (one.type === 'replace' ? one : one.source)
/** Returns the step's `Range` header and its offsets, or undefined for the whole object. */
function rangeOf({ type, from }: Step): readonly [header: string, from: number, to?: number] | undefined {
  if (type !== 'get' || from === 9) return undefined
  return from < 0 ? [`bytes=${from}`, from] : from > 6 ? [`bytes=${from}-`, from] : [`bytes=${from}-6`, from, 7]
}

/** Builds a precondition header with the current ETag, a different one, or `*`. */
function fieldOf(name: string, asked: Condition, etag: string | undefined): readonly (readonly [string, string])[] {
  return asked === '' ? [] : [[name, { same: `"${etag ?? 'none'}"`, other: '"other"', any: '*' }[asked]]]
}

const isNamed = (asked: Condition, etag: string | undefined): boolean =>
  etag !== undefined && (asked === 'same' || asked === 'any')

/** The expected state after the requests. */
class Model {
  readonly objects = new Map<string, Stored>()
  readonly grants = new Map<string, Step['grant']>()
  hasKey = true

  /** Returns the expected status or error code. */
  outcomeOf(one: Step): string | number {
    const { type, ifMatch, ifNoneMatch } = one
    const old = this.objects.get(nameOf(one))
    const refusal = this.#refusal(one, one.isUser, reads(one) ? 'read' : 'write')
    if (copies(one)) {
      const unread = this.#refusal(sourceOf(one), one.isUser, 'read')
      if (unread !== undefined) return unread
      if (!this.objects.has(nameOf(sourceOf(one)))) return 'NoSuchKey'
      return type === 'copy' && nameOf(one.source) === nameOf(one) ? 'InvalidRequest' : (refusal ?? 200)
    }
    if (refusal !== undefined) return refusal
    if ((reads(one) || ifMatch !== '') && old === undefined) return 'NoSuchKey'
    if (ifMatch !== '' && !isNamed(ifMatch, old?.etag)) return 'PreconditionFailed'
    if (isNamed(ifNoneMatch, old?.etag)) return reads(one) ? 304 : 'PreconditionFailed'
    if (type === 'delete') return 204
    const range = rangeOf(one)
    const sizeBytes = old?.bytes.length ?? 0
    if (range === undefined || (one.from < 0 && sizeBytes === 0)) return 200
    return one.from >= sizeBytes ? 'InvalidRange' : 206
  }

  #refusal({ bucket }: Place, isUser: boolean, right: 'read' | 'write'): string | undefined {
    if (!this.hasKey) return 'InvalidAccessKeyId'
    if (bucket === 'none') return 'NoSuchBucket'
    const grant = this.grants.get(bucket)
    return isUser && (grant === undefined || (right === 'write' && grant === 'read')) ? 'AccessDenied' : undefined
  }
}

class Trial {
  readonly #bench = contentSpace()
  readonly #model = new Model()
  #made = 0

  constructor() {
    this.#write(putOp(accessKeyKey('KEY'), EMPTY))
    for (const bucket of BUCKETS) this.#now((done) => addBucket(this.#bench.context, { bucket, untilMs: 0 }, done))
  }

  step(one: Step): void {
    const { type } = one
    if (type === 'revoke' || type === 'restore') {
      this.#write(type === 'revoke' ? deleteOp(accessKeyKey('KEY')) : putOp(accessKeyKey('KEY'), EMPTY))
      this.#model.hasKey = type === 'restore'
    } else if (type === 'grant' || type === 'withdraw') this.#allow(one, type === 'grant')
    else this.#request(one)
  }

  check(): void {
    checkParts(this.#bench.space, this.#model)
    for (const bucket of BUCKETS) {
      const read = this.#now<ReturnType<typeof ok<ReadonlyMap<number, string>>>>((done) =>
        readGrants(this.#bench.space.store, bucket, 0, (grants) => done(grants.ok ? grants : assert.fail())),
      )
      const grant = this.#model.grants.get(bucket)
      assert.deepEqual(read.value, new Map(grant === undefined ? [] : [[USER, grant]]))
    }
  }

  #now<T>(start: (done: (result: T) => void) => void): T {
    const told: T[] = []
    start((result) => void told.push(result))
    this.#bench.space.settle()
    assert.equal(told.length, 1)
    return told[0] as T
  }

  #write(operation: ReturnType<typeof deleteOp>): void {
    const { store } = this.#bench.space
    this.#now((done) => store.commit({ compare: [], success: [operation], failure: [] }, { untilMs: 0 }, done))
  }

  #allow({ bucket, grant }: Step, isGiven: boolean): void {
    const { context, space } = this.#bench
    const holder = { bucket, user: USER }
    if (isGiven) this.#now((done) => addGrant(context, { ...holder, grant }, 0, done))
    else this.#now((done) => removeGrant(space.store, holder, 0, done))
    if (!isGiven) this.#model.grants.delete(bucket)
    else if (bucket !== 'none') this.#model.grants.set(bucket, grant)
  }

  #request(one: Step): void {
    const { objects } = this.#model
    const name = nameOf(one)
    const of = String(++this.#made)
    const old = objects.get(name)
    const source = objects.get(nameOf(sourceOf(one)))
    const bytes = Uint8Array.from({ length: one.size }, (_, at) => this.#made * 16 + at)
    const expected = this.#model.outcomeOf(one)
    const response = this.#ask(one, askOf(one, of, old?.etag), { bytes, etag: `e${of}`, of })
    assert.equal(response.ok ? response.value.status : response.error.code, expected, `${one.type} ${name}`)
    if (!response.ok || expected === 304) return
    if (one.type === 'delete') objects.delete(name)
    else if (one.type === 'put') objects.set(name, { bytes, etag: `e${of}`, of })
    else if (copies(one) && source !== undefined)
      objects.set(name, { ...source, of: one.type === 'replace' ? of : source.of })
    else if (old !== undefined) checkContent(one, response.value, old)
  }

  #ask(one: Step, req: S3Request, { bytes, etag }: Stored): Reply {
    const { context, blob } = this.#bench
    return this.#now<Reply>((reply) => {
      if (reads(one)) return getObject(context, req, reply)
      if (one.type === 'delete') return deleteObject(context, req, reply)
      if (copies(one)) return copyObject(context, req, reply)
      const rest = { sizeBytes: bytes.length, etag, checksums: [] }
      const isLong = bytes.length > INLINE_BYTES
      return putObject(
        context,
        req,
        isLong ? { ...rest, bytes: EMPTY, blob: blob(bytes) } : { ...rest, bytes, blob: undefined },
        reply,
      )
    })
  }
}

function askOf(one: Step, of: string, etag: string | undefined): S3Request {
  const range = rangeOf(one)
  const fields: readonly (readonly [string, string])[] = copies(one)
    ? [
        ['x-amz-copy-source', `/${nameOf(sourceOf(one))}`],
        ['x-amz-metadata-directive', one.type === 'replace' ? 'REPLACE' : 'COPY'],
      ]
    : [...fieldOf('if-match', one.ifMatch, etag), ...fieldOf('if-none-match', one.ifNoneMatch, etag)]
  return {
    method: one.type === 'get' ? 'GET' : one.type === 'head' ? 'HEAD' : one.type === 'delete' ? 'DELETE' : 'PUT',
    bucket: one.bucket,
    key: one.key,
    origin: '',
    path: '',
    parameters: new Map(),
    fields: new Map([...fields, ['x-amz-meta-of', of], ...(range === undefined ? [] : [['range', range[0]] as const])]),
    accessKey: 'KEY',
    user: one.isUser ? USER : undefined,
    right: reads(one) ? 'read' : 'write',
    untilMs: 0,
  }
}

function checkContent(one: Step, { fields = [], lengthBytes, body, content }: S3Response, stored: Stored): void {
  const [, from, to] = rangeOf(one) ?? ['', 0]
  const wanted = stored.bytes.slice(from, to)
  const told = new Map(fields)
  assert.deepEqual(
    [lengthBytes, told.get('x-amz-meta-of'), told.get('etag')],
    [wanted.length, stored.of, `"${stored.etag}"`],
  )
  if (one.type === 'head') return
  assert.deepEqual(contentIn({ body, ...(content && { content }) }), wanted)
}

/** Asserts that each blob belongs to one object or was freed once, and that no others remain. */
function checkParts(space: MemorySpace, model: Model): void {
  const idsIn = (prefix: string): readonly string[] =>
    space.under(prefix).flatMap(([, value]) => {
      const list = decodeBlobList(value)
      return list.ok ? list.value.blobs.map(({ id }) => id) : assert.fail()
    })
  const [used, freed] = [idsIn('l/'), idsIn('g/')]
  const existing = space.under('c/').map(([key]) => key.slice(-32))
  assert.equal(
    used.length,
    Array.from(model.objects.values()).filter(({ bytes }) => bytes.length > INLINE_BYTES).length,
  )
  assert.deepEqual([...used, ...freed].sort(), existing.sort())
  const values = space.under('d/').map(([key]) => key.slice(2))
  const short = Array.from(model.objects).flatMap(([name, { bytes }]) => (bytes.length > INLINE_BYTES ? [] : [name]))
  assert.deepEqual(values, short.sort())
}

test('random writes, copies, deletes and grants match the model, and no blob is lost or leaked', () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 20, maxLength: 60 }), (steps) => {
      const trial = new Trial()
      for (const one of steps) trial.step(one)
      trial.check()
    }),
    { seed: SEED, numRuns: 150 },
  )
})
