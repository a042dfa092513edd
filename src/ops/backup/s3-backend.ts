/**
 * A backup backend for any S3-compatible server, using only GetObject, PutObject, ListObjectsV2 and DeleteObject.
 *
 * Create-if-absent uses `If-None-Match: *`, with a fallback for servers that ignore or reject it (`emulated-create.ts`).
 * Source: AWS, "Amazon S3 API Reference".
 */
import { mayRetry } from '../../client/index.ts'
import { EMPTY, equalBytes, failure, SkeinError, toBase64, utf8 } from '../../platform/base/index.ts'
import {
  digestsOf,
  type ListPage,
  parseHttpDate,
  percentEncoded,
  readListPage,
  signedFields,
  type Signer,
} from '../../objects/s3/index.ts'
import type { World } from '../../platform/world/index.ts'
import { digestOf, sleep } from './context.ts'
import type { Deadline, Backend } from './deadlines.ts'
import type { S3Response } from './s3-errors.ts'
import {
  isForeign,
  isNoSuchKey,
  isRetryable,
  parseError,
  errorFor,
  refusesKey,
  rejectsConditions,
} from './s3-errors.ts'
import type { Stored } from './target.ts'
import { emulateCreateIfAbsent } from './emulated-create.ts'

export type S3Request = {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** The path with the query, as it is signed and sent. */
  readonly path: string
  readonly fields: ReadonlyMap<string, string>
  readonly body: Uint8Array
}

export type S3Bucket = {
  readonly world: Pick<World, 'clock' | 'checksum' | 'hasher' | 'random'>
  /**
   * Sends a request without retries. Rejects with `unreachable` or `connection-lost` if there is no complete response.
   */
  readonly send: (request: S3Request, signal: AbortSignal) => Promise<S3Response>
  /** The value of the `Host` header. */
  readonly host: string
  readonly bucket: string
  /** The key prefix: empty, or ending with a slash. */
  readonly prefix: string
  readonly signer: Signer
  /** Reads the access key again, after the server has refused it. It may have been rotated. */
  readonly reloadSigner?: () => Signer
  /** Called once if the server does not support conditional writes. */
  readonly onWeak?: () => void
  /** Called when a delete only added a delete marker, because the bucket is versioned. */
  readonly onDeleteMarker?: (name: string) => void
}

const ATTEMPTS = 7
/** The attempts per request until the S3 server has responded once: fewer, so that a wrong address fails fast. */
const FIRST_ATTEMPTS = 3
const PAUSE_MS = 250
const MAX_RETRY_AFTER_MS = 20_000
/** The object used to probe whether the server supports conditional writes. */
const PROBE = 'skein-probe'
const ONLY_NEW: ReadonlyMap<string, string> = new Map([['if-none-match', '*']])

type RequestDraft = Pick<S3Request, 'method' | 'path'> & Partial<S3Request>
/** `isRepeated`: the request was retried, so an earlier attempt may have taken effect. */
type RetriedResponse = S3Response & { readonly isRepeated: boolean }

export function openBucket(config: S3Bucket): Backend {
  const { world, bucket, prefix } = config
  const root = `/${percentEncoded(utf8(bucket))}`
  const pathOf = (name: string): string => `${root}/${percentEncoded(utf8(prefix + name), true)}`
  const request = retrying(config)

  const get: Backend['get'] = async (name, deadline) => {
    const response = await request({ method: 'GET', path: pathOf(name) }, deadline)
    if (response.status === 200) return response.body
    if (isNoSuchKey(response)) return undefined
    throw errorFor(config, response)
  }
  const replace = async (name: string, body: Uint8Array, deadline: Deadline): Promise<void> => {
    const response = await request({ method: 'PUT', path: pathOf(name), body }, deadline)
    if (response.status !== 200) throw errorFor(config, response)
  }
  /** Create-if-absent. Resolves with undefined if the server rejects `If-None-Match`. */
  const claim = async (name: string, body: Uint8Array, deadline: Deadline): Promise<boolean | undefined> => {
    const response = await request({ method: 'PUT', path: pathOf(name), body, fields: ONLY_NEW }, deadline)
    if (response.status === 200) return true
    if (rejectsConditions(response)) return undefined
    if (response.status !== 412) throw errorFor(config, response)
    // A 412 after a retry may be caused by our own first attempt, whose response was lost: compare the object's
    // content.
    return response.isRepeated && equalBytes((await get(name, deadline)) ?? EMPTY, body)
  }
  /**
   * Probes for conditional writes: a server that ignores the condition accepts a second put. The bytes are random,
   * because `claim` compares them after a retry, and other commands may probe concurrently.
   */
  const supportsConditions = async (deadline: Deadline): Promise<boolean> => {
    const probe = (): Promise<boolean | undefined> => claim(PROBE, world.random.bytes(16), deadline)
    // The probe object is never deleted, so later commands reuse it and a versioned bucket does not collect versions of
    // it.
    const first = await probe()
    const isSupported = (first === true ? await probe() : first) === false
    if (!isSupported) config.onWeak?.()
    return isSupported
  }
  let conditionSupport: Promise<boolean> | undefined
  /** ListObjectsV2 can answer 200 with invalid XML, if the server fails after it has sent the status. */
  const listPage = async (path: string, deadline: Deadline): Promise<ListPage> => {
    for (let attempt = 1; ; attempt++) {
      const response = await request({ method: 'GET', path }, deadline)
      if (response.status !== 200) throw errorFor(config, response)
      const page = readListPage(response.body)
      if (page.ok) return page.value
      if (attempt >= FIRST_ATTEMPTS)
        throw new SkeinError({
          ...page.error,
          message: `the S3 endpoint ${config.host} sends no valid listing: ${page.error.message}`,
        })
      await sleep(world, PAUSE_MS * 2 ** attempt)
    }
  }

  return {
    get,
    async put(name, bytes, only, deadline) {
      if (only !== 'new') {
        await replace(name, bytes, deadline)
        return true
      }
      conditionSupport ??= supportsConditions(deadline)
      const isSupported = await conditionSupport.catch((error: unknown) => {
        conditionSupport = undefined
        throw error
      })
      const claimed = isSupported ? await claim(name, bytes, deadline) : undefined
      return claimed ?? emulateCreateIfAbsent(world, { get, replace }, { name, bytes }, deadline)
    },
    async list(start, deadline) {
      const objects: Stored[] = []
      let token: string | undefined
      do {
        const query = new Map([
          ...(token === undefined ? [] : [['continuation-token', token] as const]),
          ['encoding-type', 'url'],
          ['list-type', '2'],
          ['prefix', prefix + start],
        ])
        const parameters = Array.from(query, ([name, value]) => `${name}=${percentEncoded(utf8(value))}`).join('&')
        const page = await listPage(`${root}?${parameters}`, deadline)
        if (page.next !== undefined && page.next === token)
          throw new SkeinError(
            failure('protocol-error', `the S3 endpoint ${config.host} repeats a page of its listing`),
          )
        for (const { key, sizeBytes } of page.files)
          if (key.startsWith(prefix + start)) objects.push({ name: key.slice(prefix.length), sizeBytes })
        token = page.next
      } while (token !== undefined)
      return objects
    },
    async delete(name, deadline) {
      const response = await request({ method: 'DELETE', path: pathOf(name) }, deadline)
      if (response.status >= 300 && !isNoSuchKey(response)) throw errorFor(config, response)
      if (response.fields?.get('x-amz-delete-marker') === 'true') config.onDeleteMarker?.(name)
    },
  }
}

/** Returns a function that signs and sends a request, retrying with exponential backoff until the deadline. */
function retrying(config: S3Bucket): (draft: RequestDraft, deadline: Deadline) => Promise<RetriedResponse> {
  const { world, send, host, reloadSigner } = config
  let latest = config.signer
  let attempts = FIRST_ATTEMPTS
  /** The server's clock offset, learned from a `RequestTimeTooSkewed` response. */
  let skewMs = 0
  return async ({ method, path, body = EMPTY, fields = [] }, deadline) => {
    const payload = digestOf(world, body)
    const toSign = new Map([['host', host], ...fields])
    // Object Lock buckets require `Content-MD5`, and unlike the newer checksums every server supports it.
    if (method === 'PUT') toSign.set('content-md5', md5Of(world, body))
    for (let attempt = 1; ; attempt++) {
      deadline.check()
      const signer = latest
      const signed = new Map(
        signedFields({ method, path, fields: toSign }, signer, world.clock.wallMs() + skewMs, payload),
      )
      // `Content-Length` is not signed, because proxies drop or rewrite it.
      if (method === 'PUT') signed.set('content-length', String(body.length))
      let pauseMs = PAUSE_MS * 2 ** attempt
      try {
        const response = await send({ method, path, fields: signed, body }, deadline.signal)
        // A listing, the only request with a query, is recognised by its XML.
        if (!path.includes('?') && isForeign(method, response)) throw foreignResponse(host, method, response)
        const serverMs = serverTimeIfSkewed(response)
        if (serverMs !== undefined) skewMs = serverMs - world.clock.wallMs()
        if (reloadSigner !== undefined && refusesKey(response)) latest = reloadSigner()
        if (refusesKey(response) && !isSameKey(signer, latest) && attempt <= attempts) continue
        if (attempt >= attempts || (serverMs === undefined && !isRetryable(response))) {
          attempts = ATTEMPTS
          return { ...response, isRepeated: attempt > 1 }
        }
        const retryAfterMs = Number(response.fields?.get('retry-after')) * 1_000
        if (retryAfterMs > pauseMs) pauseMs = Math.min(retryAfterMs, MAX_RETRY_AFTER_MS)
      } catch (error) {
        if (attempt >= attempts || !mayRetry('idempotent', error)) throw error
      }
      await sleep(world, pauseMs)
    }
  }
}

function foreignResponse(host: string, method: string, { status }: S3Response): SkeinError {
  const reason = `the S3 endpoint ${host} answers ${method} with ${status}, but not with S3’s result`
  return new SkeinError({ ...failure('unreachable', reason), hint: 'Check its URL, and any proxy in front of it.' })
}

const isSameKey = (a: Signer, b: Signer): boolean => a.id === b.id && a.secret === b.secret && a.token === b.token

function md5Of(world: S3Bucket['world'], body: Uint8Array): string {
  const hash = digestsOf(world).md5()
  hash.update(body)
  return toBase64(hash.digest())
}

function serverTimeIfSkewed(response: S3Response): number | undefined {
  if (response.status !== 403 || parseError(response).code !== 'RequestTimeTooSkewed') return undefined
  return parseHttpDate(response.fields?.get('date') ?? '')
}
