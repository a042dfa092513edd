/**
 * A backup backend for any S3-compatible server, using only GetObject, PutObject, ListObjectsV2 and DeleteObject.
 *
 * Create-if-absent uses `If-None-Match: *`, with a fallback for servers that ignore or reject it (`emulated-create.ts`).
 * Source: AWS, "Amazon S3 API Reference".
 */
import { EMPTY, equalBytes, failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import { percentEncoded, readListPage, type ListPage } from '../../objects/s3/index.ts'
import { randomId } from './context.ts'
import type { Deadline, Backend } from './deadlines.ts'
import { emulateCreateIfAbsent } from './emulated-create.ts'
import { addressFinder, listPath, type AddressFinder, type BucketAddress } from './s3-addressing.ts'
import { errorFor, isNoSuchKey, isRetryable, rejectsConditions } from './s3-errors.ts'
import {
  pause,
  retrying,
  unlessPermanent,
  type RequestDraft,
  type RetriedResponse,
  type S3Bucket,
  type SendRetrying,
} from './s3-requests.ts'
import { inRange, RETRY_FOR_MS, type ListRange, type Stored } from './target.ts'

/** The object used to probe whether the server supports conditional writes. */
const PROBE = 'skein-probe'
const ONLY_NEW: ReadonlyMap<string, string> = new Map([['if-none-match', '*']])
/**
 * A probe's requests are retried even if no others are, since its caller could only begin again. MinIO resets the
 * connection after a failed condition, and R2 takes one write a second to a name.
 */
const PROBE_RETRY_MS = 10_000
/** Google Cloud Storage ignores `If-None-Match` on writes. Source: its "Request preconditions". */
const ONLY_NEW_AT_GOOGLE: ReadonlyMap<string, string> = new Map([['x-goog-if-generation-match', '0']])
const GOOGLE_HOST = /(?:^|\.)googleapis\.com(?::\d+)?$/
const LIST_ATTEMPTS = 3
const LIST_PAUSE_MS = 500
const MAX_PAGE_KEYS = 1_000

export function openBucket(config: S3Bucket): Backend {
  const send = conditionsInDialect(config, retrying(config))
  const finder = addressFinder(config, send)
  const retryForMs = Math.max(PROBE_RETRY_MS, config.retryForMs ?? RETRY_FOR_MS)
  const prober = backendOf(config, async (draft, deadline) => send({ ...draft, retryForMs }, deadline), finder)
  let isConditional = false
  return {
    ...backendOf(config, send, finder),
    hasConditionalWrites: async (deadline) => (isConditional ||= await prober.hasConditionalWrites(deadline)),
  }
}

/** Behind another name, the first response shows Google Cloud Storage. A probe precedes every write that needs it. */
function conditionsInDialect({ host }: S3Bucket, send: SendRetrying): SendRetrying {
  let isGoogle = GOOGLE_HOST.test(host)
  return async (draft, deadline) => {
    const isTranslated = isGoogle && draft.fields === ONLY_NEW
    const response = await send(isTranslated ? { ...draft, fields: ONLY_NEW_AT_GOOGLE } : draft, deadline)
    isGoogle ||= response.fields?.has('x-guploader-uploadid') === true
    return response
  }
}

function backendOf(
  config: S3Bucket,
  send: SendRetrying,
  finder: AddressFinder,
): Backend & Required<Pick<Backend, 'hasConditionalWrites'>> {
  const { world, prefix } = config
  const request = async (
    name: string,
    draft: Omit<RequestDraft, 'host' | 'path'>,
    deadline: Deadline,
  ): Promise<RetriedResponse> => {
    const address = await finder.find(deadline)
    const path = `${address.root}/${percentEncoded(utf8(prefix + name), true)}`
    const response = await send({ ...draft, host: address.host, path }, deadline)
    if (response.status < 300) finder.confirm(address)
    return response
  }

  const get: Backend['get'] = async (name, deadline) => {
    const response = await request(name, { method: 'GET' }, deadline)
    if (response.status === 200) return response.body
    if (isNoSuchKey(response)) return undefined
    throw errorFor(config, response)
  }
  const replace = async (name: string, body: Uint8Array, deadline: Deadline): Promise<void> => {
    const response = await request(name, { method: 'PUT', body }, deadline)
    if (response.status !== 200) throw errorFor(config, response)
  }
  const tryReplace = async (name: string, body: Uint8Array, deadline: Deadline): Promise<boolean> => {
    const outcome = await request(name, { method: 'PUT', body, retryForMs: 0 }, deadline).catch(unlessPermanent)
    if (outcome instanceof SkeinError || isRetryable(outcome)) return false
    if (outcome.status !== 200) throw errorFor(config, outcome)
    return true
  }
  /** Create-if-absent. Resolves with undefined if the server rejects `If-None-Match`, unless that is `required`. */
  const claim = async (
    name: string,
    body: Uint8Array,
    deadline: Deadline,
    condition?: 'required',
  ): Promise<boolean | undefined> => {
    const response = await request(name, { method: 'PUT', body, fields: ONLY_NEW }, deadline)
    if (response.status === 200) return true
    if (rejectsConditions(response) && condition !== 'required') return undefined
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
  const remove: Backend['delete'] = async (name, deadline) => {
    const response = await request(name, { method: 'DELETE' }, deadline)
    if (response.status >= 300 && !isNoSuchKey(response)) throw errorFor(config, response)
    if (response.fields?.get('x-amz-delete-marker') === 'true') config.onDeleteMarker?.(name)
  }

  return {
    get,
    delete: remove,
    list: async (start, deadline, range) =>
      listObjects({ config, send, address: await finder.find(deadline), deadline }, start, range),
    async put(name, bytes, only, deadline) {
      if (only !== 'new') {
        await replace(name, bytes, deadline)
        return true
      }
      if (config.createIfAbsent === 'native') return (await claim(name, bytes, deadline, 'required')) === true
      conditionSupport ??= supportsConditions(deadline)
      const isSupported = await conditionSupport.catch((error: unknown) => {
        conditionSupport = undefined
        throw error
      })
      const claimed = isSupported ? await claim(name, bytes, deadline) : undefined
      return claimed ?? emulateCreateIfAbsent(world, { get, tryReplace }, { name, bytes }, deadline)
    },
    async hasConditionalWrites(deadline) {
      const name = `${PROBE}-${randomId(world)}`
      const probe = (): Promise<boolean | undefined> => claim(name, world.random.bytes(16), deadline)
      const first = await probe()
      // A wrong region is a 400 too: only a plain put shows that the server objects to the condition.
      if (first === undefined) await replace(name, EMPTY, deadline)
      const isSupported = first === true && (await probe()) === false
      await remove(name, deadline)
      return isSupported
    },
  }
}

type ListCall = {
  readonly config: S3Bucket
  readonly send: SendRetrying
  readonly address: BucketAddress
  readonly deadline: Deadline
}

async function listObjects(listing: ListCall, start: string, range?: ListRange): Promise<readonly Stored[]> {
  const { prefix, host } = listing.config
  const { after, limit = Number.POSITIVE_INFINITY } = range ?? {}
  const objects: Stored[] = []
  let token: string | undefined
  while (objects.length < limit) {
    const page = await listPage(listing, {
      prefix: prefix + start,
      'continuation-token': token,
      'start-after': after === undefined || token !== undefined ? undefined : prefix + after,
      'max-keys': limit < MAX_PAGE_KEYS ? String(limit) : undefined,
    })
    if (page.next !== undefined && page.next === token)
      throw new SkeinError(failure('protocol-error', `the S3 endpoint ${host} repeats a page of its listing`))
    for (const { key, sizeBytes } of page.files) {
      const name = key.slice(prefix.length)
      if (key.startsWith(prefix + start) && (after === undefined || name > after)) objects.push({ name, sizeBytes })
    }
    token = page.next
    if (token === undefined) break
  }
  return inRange(objects, range)
}

/** ListObjectsV2 can answer 200 with invalid XML, if the server fails after it has sent the status. */
async function listPage(
  { config, send, address, deadline }: ListCall,
  query: Readonly<Record<string, string | undefined>>,
): Promise<ListPage> {
  for (let attempt = 1; ; attempt++) {
    const response = await send({ method: 'GET', host: address.host, path: listPath(address, query) }, deadline)
    if (response.status !== 200) throw errorFor(config, response)
    const page = readListPage(response.body)
    if (page.ok) return page.value
    if (attempt >= LIST_ATTEMPTS)
      throw new SkeinError({
        ...page.error,
        message: `the S3 endpoint ${config.host} sends no valid listing: ${page.error.message}`,
        retryable: config.retryForMs === 0,
      })
    await pause(config.world, LIST_PAUSE_MS * attempt, deadline)
  }
}
