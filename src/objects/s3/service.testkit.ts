/**
 * An in-memory S3 server for tests. Signed requests run to completion synchronously. Each is checked for exactly one
 * response, metadata requests within limits and deadlines, and no leaked resources.
 */
import assert from 'node:assert/strict'
import { concatBytes, EMPTY, ok, type Result, text, utf8 } from '../../platform/base/index.ts'
import { decodeBlobList, GARBAGE, BLOB_LISTS, PACKS, VERSION_BLOB_LISTS } from '../metadata/index.ts'
import type { HttpExchange, HttpReply } from '../../protocol/http/index.ts'
import type { Call, HttpOutput } from '../../api/listener/index.ts'
import {
  OBJECT_ADMIN_RESPONSE,
  OBJECT_ADMIN_REQUEST,
  OBJECT_PATHS,
  type ObjectAdminEntry,
} from '../../protocol/wire/index.ts'
import { createS3Api, createRequestCounts, type S3Api, createRuleCache, type RequestCounts } from './index.ts'
import type { MemorySpace } from './memory-space.testkit.ts'
import { signedFields } from './signer.ts'
import { FakeEnvironment } from './fake-environment.testkit.ts'
import { decodeUploadedPart } from './multipart/records.ts'
import { type Element, readXml } from './xml.ts'

export const HOST = 'files.test'
/** Larger objects go into blobs. */
const INLINE_BYTES = 8
/** Stands in for the listener's 404. */
const NOT_PUBLIC: HttpReply = { status: 404, contentType: '', body: utf8('<Error><Code>NotPublic</Code></Error>') }

export type TestRequest = {
  readonly body?: string | Uint8Array
  readonly fields?: Readonly<Record<string, string>>
  readonly key?: string
  /** Do not sign: the path is presigned, or the request is anonymous. */
  readonly isUnsigned?: boolean
}
export type TestResponse = {
  /** The HTTP status and the S3 error code, if any. `0` if the connection was reset. */
  readonly outcome: string
  readonly fields: Readonly<Record<string, string>>
  readonly body: Uint8Array
  readonly text: string
  readonly wasAskedForBody: boolean
}

/** Returns the text of all XML elements at a path such as `Contents/Key`. */
export function textsIn({ body }: Pick<TestResponse, 'body'>, path: string): readonly string[] {
  const root = readXml(body)
  let found: readonly Element[] = [root.ok ? root.value : assert.fail(text(body))]
  for (const name of path.split('/'))
    found = found.flatMap(({ children }) => children.filter((one) => one.name === name))
  return found.map((one) => one.text)
}

export function valueOf<T>(result: Result<T, { readonly message: string }>): T {
  return result.ok ? result.value : assert.fail(result.error.message)
}

/** A PutBucketVersioning request body. */
export const versioningBody = (status: string): TestRequest => ({
  body: `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`,
})

export class Service extends FakeEnvironment {
  readonly files: S3Api
  readonly counts: RequestCounts
  /** The default access key for signing requests. */
  key = ''
  inlineBytes: number = INLINE_BYTES
  readonly refusedUploads: string[] = []

  /** With `from`, the server starts with a clone of that server's records, or shares `space` if given. */
  constructor(from?: Service, space?: MemorySpace) {
    super(from, space)
    this.key = from?.key ?? ''
    this.counts = createRequestCounts(this.world.clock)
    this.files = createS3Api({
      world: this.world,
      store: this.store,
      blobs: this.blobs,
      packBlobs: this.blobs,
      quota: {
        quotaBytes: Infinity,
        sizeBytes: () => undefined,
        inlineBytes: () => this.inlineBytes,
        maxInlineBytes: 65_536,
        wantsPacks: () => false,
      },
      secretOf: (id) => `secret of ${id}`,
      counts: this.counts,
      onRefusedUpload: (code) => void this.refusedUploads.push(code),
      prepare: (_untilMs, done) => done(this.unless('prepare')),
      hasStorage: (_untilMs, done) => done(ok(true)),
      users: this.fileUsers,
      rules: createRuleCache(),
      hosts: () => [HOST],
      hasTls: false,
      inspect: () => assert.fail(),
      nameCopies: () => [],
      missingNameCopies: () => 0,
      refresh: (_untilMs, done) => done(ok()),
    })
  }

  /** Returns a server with an access key and the bucket `photos`. */
  static withBucket(users?: readonly string[]): Service {
    const service = new Service()
    service.users = users?.slice()
    service.key = service.entries('createKey')[0]?.name ?? assert.fail()
    service.entries('createBucket', { name: 'photos' })
    return service
  }

  /** Starts a request such as `GET /photos/cat`, from a slow client that applies backpressure on every write. */
  open(line: string, { fields = {}, key = this.key, isUnsigned }: TestRequest = {}): Opened {
    const [method = '', path = ''] = line.split(' ')
    this.leastRevision = this.store.revision()
    const plain = { method, path, fields: new Map(Object.entries({ host: HOST, ...fields })) }
    const signer = { id: key, secret: `secret of ${key}` }
    const request = isUnsigned ? plain : { ...plain, fields: signedFields(plain, signer, this.world.clock.wallMs()) }
    const seen: Opened['seen'] = { heads: [], pieces: [], ends: [], isAsked: false, isPaused: false, reads: true }
    const out: HttpOutput = {
      reply: (reply) => void (seen.heads.push(reply), seen.pieces.push(reply.body), seen.ends.push('end')),
      sendContinue: () => void (seen.isAsked = true),
      begin: (head) => void seen.heads.push(head),
      write: (bytes) => {
        seen.pieces.push(bytes)
        if (seen.reads) this.later(() => exchange.onWritable())
        return false
      },
      end: () => void seen.ends.push('end'),
      abort: () => void seen.ends.push('abort'),
      pause: () => void (seen.isPaused = true),
      resume: () => void (seen.isPaused = false),
      hasRoom: () => true,
    }
    const { objects } = this.files
    const service = [objects, objects.unsigned].find((one) => one?.isFor(request))
    const exchange =
      service?.open(request, out) ?? objects.unsigned?.read(request, out, () => NOT_PUBLIC) ?? assert.fail(line)
    assert.equal(seen.heads.length, 0, 'the answer comes before the port knows the request')
    return { exchange, seen }
  }

  ask(line: string, sent: TestRequest = {}): TestResponse {
    const timers = this.timers
    const { sentBytes, receivedBytes } = this.counts.metrics()
    const bytes = typeof sent.body === 'string' ? utf8(sent.body) : (sent.body ?? EMPTY)
    const { exchange, seen } = this.open(line, {
      ...sent,
      fields: { 'content-length': `${bytes.length}`, ...sent.fields },
    })
    this.settle()
    let at = 0
    for (; at < bytes.length && seen.heads.length === 0; this.settle()) {
      assert.ok(seen.isAsked && !seen.isPaused, `${line} waits for ever`)
      const piece = bytes.subarray(at, at + Math.ceil(bytes.length / 3))
      at += piece.length
      exchange.onBody(piece)
    }
    exchange.onBodyEnd()
    this.settle()
    assert.deepEqual([seen.heads.length, seen.ends.length], [1, 1], `${line} has one answer`)
    const [head = assert.fail()] = seen.heads
    const body = concatBytes(seen.pieces)
    const isComplete = seen.ends[0] === 'end'
    const lengthBytes = head.lengthBytes ?? body.length
    if (isComplete) assert.equal(body.length, line.startsWith('HEAD') ? 0 : lengthBytes, line)
    const now = this.counts.metrics()
    assert.deepEqual([now.open, now.sentBytes, now.receivedBytes], [0, sentBytes + body.length, receivedBytes + at])
    assert.deepEqual([this.timers, this.readings, this.unfinished], [timers, 0, 0], `${line} leaves something open`)
    const own = (head.fields ?? []).map(([name]) => name)
    assert.equal(new Set(own).size, own.length, `${line} has a field twice`)
    const code = head.status >= 400 && body.length > 0 ? textsIn({ body }, 'Code') : []
    return {
      outcome: isComplete ? [head.status, ...code].join(' ') : '0',
      fields: {
        ...Object.fromEntries(head.fields ?? []),
        'content-type': head.contentType,
        'content-length': `${lengthBytes}`,
      },
      body,
      text: body.length > 1_000_000 ? '' : text(body),
      wasAskedForBody: seen.isAsked,
    }
  }

  /** Sends a request and asserts a 2xx status. */
  must(line: string, sent: TestRequest = {}): TestResponse {
    const heard = this.ask(line, sent)
    assert.match(heard.outcome, /^2/, `${line}: ${heard.text}`)
    return heard
  }

  /** Calls a `skein.v1.S3Api` RPC, and returns its response or error code. */
  call(path: string, message: Uint8Array, metadata: Readonly<Record<string, string>> = {}): Uint8Array | string {
    const told: (Uint8Array | string)[] = []
    const call: Partial<Call> = {
      deadlineMs: Number.POSITIVE_INFINITY,
      metadata: new Map(Object.entries(metadata)),
      respond: (parts) => void told.push(concatBytes(parts)),
      fail: (status) => void told.push(status.metadata?.get('skein-code') ?? ''),
    }
    this.files.unary.get(path)?.(message, call as Call)
    this.settle()
    assert.deepEqual([told.length, this.readings], [1, 0], `${path} has one answer, and leaves nothing open`)
    return told[0] ?? ''
  }

  /** Calls a bucket, access key or grant RPC, and asserts success. */
  entries(name: keyof typeof OBJECT_PATHS, asked: object = {}, user: string = 'root'): readonly ObjectAdminEntry[] {
    const told = this.call(
      OBJECT_PATHS[name],
      OBJECT_ADMIN_REQUEST.encode({ name: '', user: '', right: 0, ...asked }),
      {
        user,
      },
    )
    return typeof told === 'string'
      ? assert.fail(`${name}: ${told}`)
      : valueOf(OBJECT_ADMIN_RESPONSE.decode(told)).entries
  }

  /** Asserts that each blob is referenced exactly once: by a version, a multipart upload, a pack or a garbage entry. */
  checkBlobs(): void {
    const lists = [BLOB_LISTS, VERSION_BLOB_LISTS, PACKS, GARBAGE].flatMap((prefix) => this.space.under(prefix))
    const named = [
      ...lists.flatMap(([, value]) => valueOf(decodeBlobList(value)).blobs),
      ...this.space.under('p/').flatMap(([, value]) => valueOf(decodeUploadedPart(value)).content),
    ]
    const existing = this.space.under('c/').map(([key]) => key.slice(-32))
    assert.deepEqual(named.map(({ id }) => id).sort(), existing.sort())
  }
}

export type Opened = {
  readonly exchange: HttpExchange
  readonly seen: {
    readonly heads: Omit<HttpReply, 'body'>[]
    readonly pieces: Uint8Array[]
    readonly ends: ('end' | 'abort')[]
    isAsked: boolean
    isPaused: boolean
    /** Whether the client reads the response. */
    reads: boolean
  }
}
