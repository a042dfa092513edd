/** Model-based test of random requests to a bucket whose versioning is enabled and suspended. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, latin1, utf8 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { accessKeyKey, decodeBlobList, putOp } from '../../metadata/index.ts'
import type { S3Response } from '../response.ts'
import type { S3Request } from '../request.ts'
import { deleteBucket, addBucket } from '../buckets.ts'
import { contentIn, contentSpace } from '../content-space.testkit.ts'
import { copyObject } from '../copy-object.ts'
import { deleteObjects } from '../delete-objects.ts'
import { deleteObject, getObject, putObject } from '../objects.ts'
import type { S3Error } from '../errors.ts'
import type { BodyOperation, Operation } from '../context.ts'
import { readXml } from '../xml.ts'
import { listAllVersions } from './list-object-versions.ts'
import { getVersioning, putVersioning } from './bucket-versioning.ts'

const KEYS = ['a', 'a\0', 'a\0b', 'a/b', 'b/c'] as const
/** Larger objects go into blobs. */
const INLINE_BYTES = 4

type Key = (typeof KEYS)[number]
type Version = { readonly id: string; readonly bytes: Uint8Array | undefined }
type Reply = { readonly ok: true; readonly value: S3Response } | { readonly ok: false; readonly error: S3Error }

const step = fc.record({
  type: fc.constantFrom(
    ...(['put', 'put', 'put', 'delete', 'delete', 'remove', 'remove', 'get', 'copy', 'many', 'race'] as const),
    ...(['on', 'on', 'off', 'list', 'list'] as const),
  ),
  key: fc.constantFrom(...KEYS),
  other: fc.constantFrom(...KEYS),
  size: fc.nat(8),
  which: fc.nat(5),
  delimiter: fc.constantFrom('', '', '/'),
  order: fc.array(fc.nat(6), { minLength: 1, maxLength: 30 }),
})
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

const askOf = (method: string, key: string, parameters: Readonly<Record<string, string>> = {}): S3Request => ({
  method,
  bucket: 'photos',
  key,
  origin: '',
  path: '',
  parameters: new Map(Object.entries(parameters)),
  fields: new Map(),
  accessKey: 'KEY',
  user: undefined,
  right: 'write',
  untilMs: 1,
})

class Trial {
  readonly #bench = contentSpace()
  /** Each object's versions, newest first. */
  readonly #versions = new Map<Key, Version[]>(KEYS.map((key) => [key, []]))
  readonly #seen = new Set<string>()
  #state: 'never' | 'on' | 'off' = 'never'
  #made = 0

  constructor() {
    const { space, context } = this.#bench
    const request = { compare: [], success: [putOp(accessKeyKey('KEY'), EMPTY)], failure: [] }
    space.store.commit(request, { untilMs: 0 }, () => {})
    addBucket(context, { bucket: 'photos', untilMs: 0 }, ({ ok: isMade }) => assert.ok(isMade))
    space.settle()
  }

  run(one: Step): void {
    const { type, key, which } = one
    const versions = this.#of(key)
    const version = versions[which % Math.max(1, versions.length)]
    if (type === 'put') this.#noteNew(key, this.#put(key, one.size))
    else if (type === 'delete') this.#delete(key)
    else if (type === 'remove') this.#remove(key, version)
    else if (type === 'get') this.#get(key, version)
    else if (type === 'copy') this.#copy(one, version)
    else if (type === 'many') this.#deleteMany(one)
    else if (type === 'race') this.#race(one)
    else if (type === 'list') this.#list(1 + one.size, one.delimiter)
    else this.#switch(type)
  }

  check(): void {
    this.#list(1000, '')
    for (const key of KEYS) this.#get(key, undefined)
    const { space } = this.#bench
    const idsIn = (prefix: string): readonly string[] =>
      space.under(prefix).flatMap(([, value]) => {
        const list = decodeBlobList(value)
        return list.ok ? list.value.blobs.map(({ id }) => id) : assert.fail()
      })
    const existing = space.under('c/').map(([name]) => name.slice(-32))
    const used = [...idsIn('l/'), ...idsIn('x/')]
    const all = Array.from(this.#versions.values()).flat()
    assert.equal(used.length, all.filter(({ bytes }) => (bytes?.length ?? 0) > INLINE_BYTES).length)
    assert.deepEqual([...used, ...idsIn('g/')].sort(), existing.sort(), 'each part is used or freed, and once')
    const emptied = this.#ask(deleteBucket, askOf('DELETE', ''))
    assert.equal(emptied.ok ? '' : emptied.error.code, all.length === 0 ? '' : 'BucketNotEmpty')
    if (all.length === 0)
      assert.deepEqual(
        space.under('').filter(([name]) => !/^[ckgs]\//.test(name)),
        [],
      )
  }

  #of(key: Key): Version[] {
    return this.#versions.get(key) ?? assert.fail()
  }

  #begin(start: (reply: (response: Reply) => void) => void): () => Reply {
    const told: Reply[] = []
    start((response) => void told.push(response))
    return () => {
      assert.equal(told.length, 1)
      return told[0] ?? assert.fail()
    }
  }

  #ask(run: Operation, req: S3Request): Reply {
    const response = this.#begin((reply) => run(this.#bench.context, req, reply))
    this.#bench.space.settle()
    return response()
  }

  #send(run: BodyOperation, req: S3Request, body: string): Reply {
    const bytes = utf8(body)
    const content = { bytes, blob: undefined, sizeBytes: bytes.length, etag: '', checksums: [] }
    const response = this.#begin((reply) => run(this.#bench.context, req, content, reply))
    this.#bench.space.settle()
    return response()
  }

  #fields(response: Reply): ReadonlyMap<string, string> {
    return new Map(response.ok ? response.value.fields : response.error.fields)
  }

  #beginPut(key: Key, size: number): { readonly answer: () => Reply; readonly bytes: Uint8Array } {
    const { context, blob } = this.#bench
    const bytes = Uint8Array.from({ length: size }, (_, at) => ++this.#made * 16 + at)
    const rest = { sizeBytes: size, etag: `e${this.#made}`, checksums: [] }
    const content =
      size > INLINE_BYTES ? { ...rest, bytes: EMPTY, blob: blob(bytes) } : { ...rest, bytes, blob: undefined }
    return { bytes, answer: this.#begin((reply) => putObject(context, askOf('PUT', key), content, reply)) }
  }

  #put(key: Key, size: number): Version {
    const { answer: response, bytes } = this.#beginPut(key, size)
    this.#bench.space.settle()
    return { id: this.#idOf(response()), bytes }
  }

  #idOf(response: Reply): string {
    assert.ok(response.ok, JSON.stringify(response))
    const id = this.#fields(response).get('x-amz-version-id')
    assert.equal(id !== undefined, this.#state === 'on', 'only versions that stay have an id')
    if (id !== undefined) assert.ok(!this.#seen.has(id), 'an id never comes again')
    if (id !== undefined) this.#seen.add(id)
    return id ?? 'null'
  }

  #noteNew(key: Key, version: Version): void {
    const versions = this.#of(key)
    if (version.id === 'null') {
      const old = versions.findIndex(({ id }) => id === 'null')
      if (old !== -1) versions.splice(old, 1)
    }
    versions.unshift(version)
  }

  #delete(key: Key): void {
    const response = this.#ask(deleteObject, askOf('DELETE', key))
    assert.ok(response.ok)
    this.#noteDeleted(key, this.#fields(response))
  }

  #noteDeleted(key: Key, fields: ReadonlyMap<string, string>): void {
    const id = fields.get('x-amz-version-id')
    assert.equal(id === undefined, this.#state === 'never')
    assert.equal(id === 'null', this.#state === 'off')
    assert.equal(fields.get('x-amz-delete-marker'), this.#state === 'never' ? undefined : 'true')
    if (id === undefined) this.#of(key).length = 0
    else this.#noteNew(key, { id, bytes: undefined })
  }

  #remove(key: Key, version: Version | undefined): void {
    const id = version?.id ?? 'ffffffff0000000000000001'
    const response = this.#ask(deleteObject, askOf('DELETE', key, { versionId: id }))
    assert.ok(response.ok)
    if (version === undefined) return
    if (this.#state !== 'never') {
      const fields = this.#fields(response)
      assert.equal(fields.get('x-amz-version-id'), id)
      assert.equal(fields.get('x-amz-delete-marker'), version.bytes === undefined ? 'true' : undefined)
    }
    this.#of(key).splice(this.#of(key).indexOf(version), 1)
  }

  #get(key: Key, version: Version | undefined): void {
    const [newest] = this.#of(key)
    const wanted = version ?? newest
    const response = this.#ask(getObject, askOf('GET', key, version === undefined ? {} : { versionId: version.id }))
    const fields = this.#fields(response)
    if (wanted !== undefined)
      assert.equal(fields.get('x-amz-version-id'), this.#state === 'never' ? undefined : wanted.id)
    if (wanted?.bytes !== undefined) return assert.deepEqual(response.ok && contentIn(response.value), wanted.bytes)
    assert.equal(response.ok || response.error.code, version === undefined ? 'NoSuchKey' : 'MethodNotAllowed')
    return assert.equal(fields.get('x-amz-delete-marker'), wanted === undefined ? undefined : 'true')
  }

  #copy({ key, other }: Step, version: Version | undefined): void {
    const path = encodeURIComponent(key)
    const source = `/photos/${path}${version === undefined ? '' : `?versionId=${version.id}`}`
    const req = { ...askOf('PUT', other), fields: new Map([['x-amz-copy-source', source]]) }
    const response = this.#ask(copyObject, req)
    if (version?.bytes === undefined) return assert.ok(!response.ok)
    assert.ok(response.ok, JSON.stringify(response))
    const id = this.#idOf(response)
    assert.equal(
      this.#fields(response).get('x-amz-copy-source-version-id'),
      this.#state === 'never' ? undefined : version.id,
    )
    return this.#noteNew(other, { id, bytes: version.bytes })
  }

  /** Deletes some versions of two objects by id, and a third object without a version id. */
  #deleteMany({ key, other, which }: Step): void {
    const chosen = [key, ...(other === key ? [] : [other])].flatMap((name) =>
      this.#of(name)
        .slice(0, which)
        .map((version) => ({ name, version })),
    )
    const objects = chosen.map(
      ({ name, version }) => `<Object><Key>${name}</Key><VersionId>${version.id}</VersionId></Object>`,
    )
    if (objects.length === 0) return
    const response = this.#send(deleteObjects, askOf('POST', ''), `<Delete>${objects.join('')}</Delete>`)
    assert.ok(response.ok)
    assert.equal(latin1(response.value.body).split('<Deleted>').length - 1, objects.length)
    for (const { name, version } of chosen) this.#of(name).splice(this.#of(name).indexOf(version), 1)
  }

  /** Concurrent writes to one key: their order is unknown, but every acknowledged version must exist. */
  #race({ key, size, order }: Step): void {
    if (this.#state !== 'on') return
    const { space } = this.#bench
    const puts = [size, 8 - size, size].map((length) => this.#beginPut(key, length))
    for (const at of order) if (space.waiting > 0) space.step(at % space.waiting)
    space.settle()
    const made = puts.map(({ answer: response, bytes }) => ({ id: this.#idOf(response()), bytes }))
    for (const version of made.sort((a, b) => (a.id < b.id ? 1 : -1))) this.#noteNew(key, version)
  }

  #switch(to: 'on' | 'off'): void {
    const status = to === 'on' ? 'Enabled' : 'Suspended'
    const body = `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`
    assert.ok(this.#send(putVersioning, askOf('PUT', ''), body).ok)
    this.#state = to
    const told = this.#ask(getVersioning, askOf('GET', ''))
    assert.ok(told.ok && latin1(told.value.body).includes(`<Status>${status}</Status>`))
  }

  #list(most: number, delimiter: string): void {
    const found: string[] = []
    let next: Record<string, string> = {}
    for (let hasMore = true; hasMore;) {
      const parameters = { 'max-keys': String(most), 'encoding-type': 'url', delimiter, ...next }
      const response = this.#ask(listAllVersions, askOf('GET', '', parameters))
      const page = response.ok ? readXml(response.value.body) : assert.fail(response.error.message)
      assert.ok(page.ok)
      const textIn = (name: string, { children } = page.value): string =>
        children.find((one) => one.name === name)?.text ?? ''
      const listed = page.value.children.filter(({ name }) => /^(?:Version|DeleteMarker|CommonPrefixes)$/.test(name))
      assert.ok(listed.length <= most)
      for (const one of listed)
        found.push(
          ['Key', 'Prefix', 'VersionId', 'IsLatest', 'Size']
            .map((name) => decodeURIComponent(textIn(name, one)))
            .join(' '),
        )
      hasMore = textIn('IsTruncated') === 'true'
      next = {
        'key-marker': decodeURIComponent(textIn('NextKeyMarker')),
        'version-id-marker': textIn('NextVersionIdMarker'),
      }
    }
    assert.deepEqual(found, this.#expected(delimiter))
  }

  #expected(delimiter: string): readonly string[] {
    const lines = KEYS.flatMap((key) =>
      this.#of(key).map(({ id, bytes }, at) =>
        delimiter !== '' && key.includes(delimiter)
          ? ` ${key.slice(0, key.indexOf(delimiter) + 1)}   `
          : `${key}  ${id} ${at === 0} ${bytes?.length ?? ''}`,
      ),
    )
    return Array.from(new Set(lines))
  }
}

test('a bucket whose versioning is enabled and suspended matches the model', () => {
  fc.assert(
    fc.property(fc.array(step, { size: 'max', maxLength: 50 }), (steps) => {
      const trial = new Trial()
      for (const one of steps) trial.run(one)
      trial.check()
    }),
    { seed: SEED, numRuns: 150 },
  )
})
