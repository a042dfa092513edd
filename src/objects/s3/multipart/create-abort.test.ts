/** Tests multipart uploads with concurrent clients and lost responses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { crc32, latin1, text, utf8 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { S3Response } from '../response.ts'
import type { S3Request } from '../request.ts'
import { addBucket } from '../buckets.ts'
import { digestsOf } from '../digests.ts'
import { knowsVersions, MemorySpace } from '../memory-space.testkit.ts'
import { deleteObject, getObject, putObject } from '../objects.ts'
import type { S3Error } from '../errors.ts'
import type { OperationContext } from '../context.ts'
import type { ReceivedBody } from '../request-body.ts'
import { completeUpload } from './complete.ts'
import { listUploads } from './listing.ts'
import { listParts, uploadPart } from './parts.ts'
import { decodeUploadedPart } from './records.ts'
import { abortUpload, createUpload } from './create-abort.ts'
import { decodeBlobList, blobKey, putOp } from '../../metadata/index.ts'

const FULL_BYTES = 5_242_880
const NO_BYTES = new Uint8Array()

type Told = S3Response | S3Error

class Bench {
  readonly space = new MemorySpace()
  readonly context: OperationContext
  #drawn = 0

  constructor() {
    const { store, blobs } = this.space
    this.context = {
      store,
      blobs,
      clock: { wallMs: () => 1000.5, monotonicMs: () => 0 },
      random: { bytes: (length) => new Uint8Array(length).fill(++this.#drawn) },
      digests: digestsOf({ checksum: crc32 }),
      ...knowsVersions(),
    }
    store.commit({ compare: [], success: [putOp(utf8('k/KEY'), NO_BYTES)], failure: [] }, { untilMs: 0 }, ({ ok }) =>
      assert.ok(ok),
    )
    addBucket(this.context, this.ask(), ({ ok }) => assert.ok(ok))
    this.space.settle()
  }

  ask(parameters: Readonly<Record<string, string>> = {}, fields: Readonly<Record<string, string>> = {}): S3Request {
    const rest = { method: 'PUT', origin: '', path: '', user: undefined, right: 'write' } as const
    const both = { parameters: new Map(Object.entries(parameters)), fields: new Map(Object.entries(fields)) }
    return { ...rest, bucket: 'photos', key: 'a', accessKey: 'KEY', untilMs: 0, ...both }
  }

  content(etag: string, sizeBytes: number = FULL_BYTES): ReceivedBody {
    return { sizeBytes, etag, checksums: [], bytes: NO_BYTES, blob: this.space.blob() }
  }

  /** Runs one operation to completion, without concurrency. */
  now(run: (reply: (response: { ok: true; value: S3Response } | { ok: false; error: S3Error }) => void) => void): Told {
    let told: Told | undefined
    run((response) => (told = response.ok ? response.value : response.error))
    this.space.settle()
    return told ?? assert.fail()
  }

  begin(): string {
    const told = this.now((reply) => createUpload(this.context, this.ask(), reply))
    return /<UploadId>(\w+)/.exec(bodyOf(told))?.[1] ?? assert.fail()
  }

  send(uploadId: string, partNumber: number, etag: string, sizeBytes?: number): Told {
    const req = this.ask({ uploadId, partNumber: String(partNumber) })
    return this.now((reply) => uploadPart(this.context, req, this.content(etag, sizeBytes), reply))
  }

  finish(uploadId: string, parts: readonly (readonly [number, string])[]): Told {
    return this.now((reply) => completeUpload(this.context, this.ask({ uploadId }), naming(parts), reply))
  }

  /** Asserts that each blob is referenced exactly once: by an object, an upload or a garbage entry. */
  check(): void {
    const listed = [...this.space.under('l/'), ...this.space.under('g/')].flatMap(([, value]) => {
      const list = decodeBlobList(value)
      return list.ok ? list.value.blobs : assert.fail()
    })
    const uploaded = this.space.under('p/').flatMap(([, value]) => {
      const part = decodeUploadedPart(value)
      return part.ok ? part.value.content : assert.fail()
    })
    const named = [...listed, ...uploaded].map((blob) => latin1(blobKey(blob))).sort()
    assert.deepEqual(
      named,
      this.space.under('c/').map(([key]) => key),
    )
  }
}

const etagOf = (i: number): string => String(i).padStart(32, '0')
const bodyOf = (told: Told): string => ('body' in told ? text(told.body) : told.code)
const codeOf = (told: Told): string | number => ('code' in told ? told.code : told.status)

function naming(parts: readonly (readonly [number, string])[]): ReceivedBody {
  const listed = parts.map(([number, etag]) => `<Part><PartNumber>${number}</PartNumber><ETag>"${etag}"</ETag></Part>`)
  const bytes = utf8(`<CompleteMultipartUpload>${listed.join('')}</CompleteMultipartUpload>`)
  return { sizeBytes: bytes.length, etag: '', checksums: [], bytes, blob: undefined }
}

test('an object consists of the listed parts, and the others are freed', () => {
  const bench = new Bench()
  const id = bench.begin()
  assert.match(
    bodyOf(bench.now((reply) => listUploads(bench.context, { ...bench.ask(), key: '' }, reply))),
    new RegExp(id),
  )
  for (const [number, etag, sizeBytes] of [
    [1, 1, FULL_BYTES],
    [3, 2, 7],
    [2, 3, 9],
    [1, 4, FULL_BYTES],
  ] as const)
    assert.equal(codeOf(bench.send(id, number, etagOf(etag), sizeBytes)), 200)
  const listed = bodyOf(bench.now((reply) => listParts(bench.context, bench.ask({ uploadId: id }), reply)))
  assert.deepEqual(listed.match(/<PartNumber>\d/g), ['<PartNumber>1', '<PartNumber>2', '<PartNumber>3'])
  assert.equal(codeOf(bench.finish(id, [[1, etagOf(1)]])), 'InvalidPart')
  assert.equal(
    codeOf(
      bench.finish(id, [
        [3, etagOf(2)],
        [1, etagOf(4)],
      ]),
    ),
    'InvalidPartOrder',
  )
  assert.equal(
    codeOf(
      bench.finish(id, [
        [2, etagOf(3)],
        [3, etagOf(2)],
      ]),
    ),
    'EntityTooSmall',
  )
  const named = [
    [1, etagOf(4)],
    [3, etagOf(2)],
  ] as const
  const done = bodyOf(bench.finish(id, named))
  assert.match(done, /<ETag>&quot;[0-9a-f]{32}-2&quot;/)
  // A retry after a lost response gets the same result.
  assert.equal(bodyOf(bench.finish(id, named)), done)
  assert.equal(codeOf(bench.send(id, 1, etagOf(5))), 'NoSuchUpload')
  assert.equal(
    codeOf(bench.now((reply) => abortUpload(bench.context, bench.ask({ uploadId: id }), reply))),
    'NoSuchUpload',
  )
  const head = bench.now((reply) => getObject(bench.context, { ...bench.ask(), method: 'HEAD' }, reply))
  assert.ok('lengthBytes' in head && head.lengthBytes === FULL_BYTES + 7)
  bench.check()
})

test('two concurrent attempts to complete an upload with if-none-match both succeed', () => {
  const bench = new Bench()
  const finish = (id: string, attempts: number): readonly (string | number)[] => {
    const told: (string | number)[] = []
    for (let i = 0; i < attempts; i++) {
      const req = bench.ask({ uploadId: id }, { 'if-none-match': '*' })
      completeUpload(bench.context, req, naming([[1, etagOf(1)]]), (response) =>
        told.push(response.ok ? response.value.status : response.error.code),
      )
    }
    // The attempts interleave, so that both read the upload before either commits.
    bench.space.settle()
    return told
  }
  const [first, second] = [bench.begin(), bench.begin()]
  for (const id of [first, second]) bench.send(id, 1, etagOf(1))
  assert.deepEqual(finish(first, 2), [200, 200])
  assert.deepEqual(finish(second, 2), ['PreconditionFailed', 'PreconditionFailed'])
  bench.check()
})

test('no part is lost or leaked under concurrency and lost responses', () => {
  const operation = fc.record({
    kind: fc.constantFrom('part', 'part', 'part', 'complete', 'complete', 'abort', 'put', 'delete'),
    upload: fc.nat(1),
    number: fc.integer({ min: 1, max: 2 }),
  })
  const fates = fc.constantFrom('answered', 'answered', 'answered', 'answered', 'lost before', 'lost after')
  fc.assert(
    fc.property(
      fc.array(operation, { minLength: 2, maxLength: 14 }),
      fc.array(fc.tuple(fc.nat(20), fates), { maxLength: 60 }),
      (operations, steps) => {
        const bench = new Bench()
        const ids = [bench.begin(), bench.begin()]
        let responses = 0
        for (const { kind, upload, number } of operations) {
          const req = bench.ask({ uploadId: ids[upload] ?? '', partNumber: String(number) })
          const reply = (): void => void responses++
          if (kind === 'part') uploadPart(bench.context, req, bench.content(etagOf(number)), reply)
          else if (kind === 'complete') completeUpload(bench.context, req, naming([[number, etagOf(number)]]), reply)
          else if (kind === 'abort') abortUpload(bench.context, req, reply)
          else if (kind === 'put') putObject(bench.context, req, bench.content(etagOf(9)), reply)
          else deleteObject(bench.context, req, reply)
        }
        for (const [which, fate] of steps)
          if (bench.space.waiting > 0) bench.space.step(which % bench.space.waiting, fate)
        bench.space.settle()
        assert.equal(responses, operations.length)
        bench.check()
      },
    ),
    { seed: SEED, numRuns: 300 },
  )
})

test('the loser of two concurrent completions never proposes to free their parts', () => {
  const bench = new Bench()
  const uploadId = bench.begin()
  bench.send(uploadId, 1, etagOf(1))
  const proposed: string[] = []
  const commit: OperationContext['store']['commit'] = (request, options, done) => {
    for (const operation of request.success) if (operation.type === 'put') proposed.push(latin1(operation.put.key))
    bench.context.store.commit(request, options, done)
  }
  const context = { ...bench.context, store: { ...bench.context.store, commit } }
  const outcomes: boolean[] = []
  for (let i = 0; i < 2; i++)
    completeUpload(context, bench.ask({ uploadId }), naming([[1, etagOf(1)]]), ({ ok }) => void outcomes.push(ok))
  bench.space.settle()
  assert.deepEqual(outcomes, [true, true])
  assert.ok(proposed.filter((key) => key.startsWith('l/')).length > 2, 'the loser did not retry')
  assert.deepEqual(
    proposed.filter((key) => key.startsWith('g/')),
    [],
  )
  bench.check()
})
