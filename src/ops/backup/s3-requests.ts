/**
 * Signs and sends the requests of an S3 target, and retries them with exponential backoff and jitter.
 * Source: "AWS SDKs and Tools Reference Guide", "Retry behavior".
 */
import { mayRetry } from '../../client/index.ts'
import { EMPTY, failure, SkeinError, toBase64 } from '../../platform/base/index.ts'
import { digestsOf, parseHttpDate, signedFields, type Signer } from '../../objects/s3/index.ts'
import type { World } from '../../platform/world/index.ts'
import { digestOf, stopwatch } from './context.ts'
import type { Deadline } from './deadlines.ts'
import type { SignerSource } from './s3-credentials.ts'
import {
  errorFor,
  isForeign,
  isRetryable,
  isTokenExpired,
  parseError,
  refusesKey,
  type S3Response,
} from './s3-errors.ts'
import { RETRY_FOR_MS } from './target.ts'

export type S3Request = {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** The path with the query, as it is signed and sent. */
  readonly path: string
  readonly fields: ReadonlyMap<string, string>
  readonly body: Uint8Array
}

/** Where requests name the bucket: in the path, or in the host. */
export type Addressing = 'path' | 'virtual'

export type S3Bucket = {
  readonly world: Pick<World, 'clock' | 'checksum' | 'hasher' | 'random'>
  /**
   * Sends a request without retries. Rejects with `unreachable` or `connection-lost` if there is no complete response.
   */
  readonly send: (request: S3Request, signal: AbortSignal, attempt?: Deadline['attempt']) => Promise<S3Response>
  /** The endpoint's host and port. A request's own is in its `host` field. */
  readonly host: string
  /** Default: the first style that the server accepts. */
  readonly addressing?: Addressing | undefined
  readonly bucket: string
  /** The key prefix: empty, or ending with a slash. */
  readonly prefix: string
  readonly signer: Signer | SignerSource
  /** `native` always relies on `If-None-Match`. Default: `emulate`, which does so only if a probe succeeds. */
  readonly createIfAbsent?: 'emulate' | 'native' | undefined
  /** For how long a request is retried after its first failure. With 0, transient errors are `retryable`. */
  readonly retryForMs?: number | undefined
  /** Called once for each request that keeps failing, and is still retried. */
  readonly onRetry?: ((error: SkeinError) => void) | undefined
  /** Called once if the server does not support conditional writes. */
  readonly onWeak?: () => void
  /** Called when a delete only added a delete marker, because the bucket is versioned. */
  readonly onDeleteMarker?: (name: string) => void
}

/** The attempts of a request that no server has ever answered: few, so that a wrong address fails fast. */
const FIRST_ATTEMPTS = 3
/** After one request has given up, the next ones fail fast too, or a command's clean-up would wait all over again. */
const DOWN_MS = 30_000
/** The immediate repetitions of a request after its key or its time was corrected. */
const MAX_CORRECTIONS = 3
const FIRST_PAUSE_MS = 500
const MAX_PAUSE_MS = 8_000
const MAX_RETRY_AFTER_MS = 20_000

export type RequestDraft = Pick<S3Request, 'method' | 'path'> &
  Partial<S3Request> & { readonly host: string; readonly retryForMs?: number }
/** `isRepeated`: the request was retried, so an earlier attempt may have taken effect. */
export type RetriedResponse = S3Response & { readonly isRepeated: boolean }
/** Resolves with the first response that is not transient, or with the last one once the time for retries is up. */
export type SendRetrying = (draft: RequestDraft, deadline: Deadline) => Promise<RetriedResponse>

export function retrying(config: S3Bucket): SendRetrying {
  const { world, retryForMs = RETRY_FOR_MS } = config
  const send = correcting(config)
  const answeringHosts = new Set<string>()
  /** Set while the last request to complete has used up its time for retries. */
  let sinceGivingUp: (() => number) | undefined
  return async (draft, deadline) => {
    const sendOnce = send(draft, deadline)
    // A slow upload that fails has used none of its time for retries.
    let sinceFailure: (() => number) | undefined
    for (let attempt = 1; ; attempt++) {
      const outcome = await sendOnce().catch(unlessPermanent)
      const isError = outcome instanceof SkeinError
      if (!isError) answeringHosts.add(draft.host)
      sinceFailure ??= stopwatch(world)
      const leftMs = (draft.retryForMs ?? retryForMs) - sinceFailure()
      // A server that resets a connection exists, and may be shedding load.
      const isAbsent = isError && !answeringHosts.has(draft.host) && outcome.details['isReset'] !== true
      const isDown = sinceGivingUp !== undefined && sinceGivingUp() < DOWN_MS
      const givesUp = leftMs <= 0 || ((isAbsent || isDown) && attempt >= FIRST_ATTEMPTS)
      const isTransient = isError || isRetryable(outcome)
      if (!isTransient) sinceGivingUp = undefined
      else if (leftMs <= 0 && draft.retryForMs === undefined) sinceGivingUp = stopwatch(world)
      if (isError && givesUp) throw outcome
      if (!isError && (givesUp || !isTransient)) return { ...outcome, isRepeated: attempt > 1 }
      if (attempt === FIRST_ATTEMPTS) config.onRetry?.(isError ? outcome : errorFor(config, outcome))
      await pause(world, Math.min(backoffMs(world, attempt, isError ? undefined : outcome), leftMs), deadline)
    }
  }
}

export function unlessPermanent(error: unknown): SkeinError {
  if (error instanceof SkeinError && mayRetry('idempotent', error)) return error
  throw error
}

/** Half of each pause is random, so that the parallel requests of a backup do not return together. */
function backoffMs({ random }: S3Bucket['world'], attempt: number, response: S3Response | undefined): number {
  const halfMs = Math.min(FIRST_PAUSE_MS * 2 ** (attempt - 1), MAX_PAUSE_MS) / 2
  const retryAfterMs = Math.min(Number(response?.fields?.get('retry-after')) * 1_000, MAX_RETRY_AFTER_MS)
  return (retryAfterMs > halfMs ? retryAfterMs : halfMs) + halfMs * random.fraction()
}

/** Sleeps, but leaves no timer behind once the call is aborted. */
export async function pause({ clock }: Pick<World, 'clock'>, ms: number, { check, signal }: Deadline): Promise<void> {
  check()
  await new Promise<void>((resolve) => {
    const wake = (): void => {
      timer.cancel()
      signal.removeEventListener('abort', wake)
      resolve()
    }
    const timer = clock.setTimer(ms, wake)
    signal.addEventListener('abort', wake)
  })
  check()
}

/** Prepares one attempt, which repeats a request at once if a newer key or the server's time can correct it. */
function correcting(config: S3Bucket): (draft: RequestDraft, deadline: Deadline) => () => Promise<S3Response> {
  const { world, send } = config
  const keys = sourceOf(config.signer)
  /** The server's clock offset, learned from a `RequestTimeTooSkewed` response. */
  let skewMs = 0
  return ({ method, host, path, body = EMPTY, fields = [] }, deadline) => {
    const payload = digestOf(world, body)
    const toSign = new Map([['host', host], ...fields])
    // Object Lock buckets require `Content-MD5`, and unlike the newer checksums every server supports it.
    if (method === 'PUT') toSign.set('content-md5', md5Of(world, body))
    return async () => {
      for (let corrections = 0; ; corrections++) {
        const signer = await keys.current()
        deadline.check()
        const signed = new Map(
          signedFields({ method, path, fields: toSign }, signer, world.clock.wallMs() + skewMs, payload),
        )
        // `Content-Length` is not signed, because proxies drop or rewrite it.
        if (method === 'PUT') signed.set('content-length', String(body.length))
        const response = await send({ method, path, fields: signed, body }, deadline.signal, deadline.attempt)
        deadline.attempt?.onProgress()
        // A listing, the only request with a query, is recognised by its XML.
        if (!path.includes('?') && isForeign(method, response)) throw foreignResponse(host, method, response)
        if (corrections === MAX_CORRECTIONS || !refusesKey(response) || isRetryable(response)) return response
        const serverMs = serverTimeIfSkewed(response)
        if (serverMs !== undefined) skewMs = serverMs - world.clock.wallMs()
        else if (isSameKey(signer, await keys.replace(signer, isTokenExpired(response)))) return response
      }
    }
  }
}

function sourceOf(signer: Signer | SignerSource): SignerSource {
  if ('current' in signer) return signer
  const same = async (): Promise<Signer> => signer
  return { current: same, replace: same }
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
