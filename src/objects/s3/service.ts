/**
 * The S3 HTTP service: verifies the signature, receives the body, runs the operation and responds. A request that is
 * certain to fail is rejected before its body arrives, and before `100 Continue`. Unsigned requests take paths of their
 * own: `public/anonymous-read.ts` and `post-object/form-upload.ts`.
 */
import { ok, type Result } from '../../platform/base/index.ts'
import type { Blobs } from '../../storage/blobs/index.ts'
import type { HttpExchange, HttpRequest } from '../../protocol/http/index.ts'
import type { ObjectService, UnsignedObjectService } from '../../api/listener/index.ts'
import type { World } from '../../platform/world/index.ts'
import { shareReads } from '../metadata/index.ts'
import { authorizedStore, userOf, USER_NOT_YET_KNOWN, type S3Users } from './authorization.ts'
import { isDownloadKeyId, isKeyId } from './access-keys.ts'
import type { Reply } from './response.ts'
import { respondEarly, createResponder, whenWritable, type Responder } from './responder.ts'
import { parseRequest, OPERATION_TIMEOUT_MS, withFreshDeadline, withBucket, type S3Request } from './request.ts'
import { NO_BUCKET_NAMED } from './buckets.ts'
import { checkPayload, createBodyVerifier, withoutChecksums, type SignedBy } from './body-verifier.ts'
import { answerPreflight, isPreflight, preflightMethod } from './cors.ts'
import { digestsOf } from './digests.ts'
import { isAwsChunked } from './aws-chunked.ts'
import { NO_KEY } from './guard.ts'
import { isFormPath, isFormUpload, openFormUpload, type FormContext } from './post-object/form-upload.ts'
import { openAnonymousRead, type AnonymousContext } from './public/anonymous-read.ts'
import { bucketInHost, resolveHostBucket, classifyHost } from './virtual-host.ts'
import { operationName } from './operation-names.ts'
import { routeRequest } from './router.ts'
import { STATUS_OF, type S3Error } from './errors.ts'
import { restoringError } from './backup-restore/restoring-bucket.ts'
import type { CountedRequest, RequestCounts } from './request-metrics.ts'
import { checkSignature, checkTime, isSigned, readSignature, targetOf } from './sigv4.ts'
import { CLIENT_READ_TIMEOUT_MS } from './send-content.ts'
import { createBodyReceiver, MAX_PART_BYTES, tooLarge, type BodyMemory } from './request-body.ts'
import { checksumIn } from './multipart/records.ts'
import type { RuleCache } from './lifecycle/rule-cache.ts'
import type { OperationContext } from './context.ts'
import { createVersionedBuckets } from './versioning/versioned-buckets.ts'
import { createObjectLocks } from './versioning/object-locks.ts'
import { bufferExchange } from './buffered-exchange.ts'
import { precheckWrite } from './write-unversioned.ts'
import type { Store } from './store.ts'
import { createFindSecret, type FindSecret, type AcceptedKey } from './signing-keys.ts'

/** Size limits by kind of request body. `text` is XML, such as a DeleteObjects list. */
const MAX_BYTES = {
  content: MAX_PART_BYTES,
  part: MAX_PART_BYTES,
  text: 2_097_152,
  parts: 2_097_152,
  configuration: 65_536,
  none: 65_536,
} as const
/** Uploads larger than this have their access and preconditions checked before the body is read. */
const PRECHECK_BYTES = 1_048_576

export type ObjectsContext = {
  readonly world: World
  /** Every time that may be the right one, while the voters' clocks have no clear median. Default: the world's. */
  readonly clockReadings?: () => readonly number[]
  readonly store: Store
  readonly blobs: Blobs
  readonly quota: OperationContext['quota']
  readonly secretOf: (id: string) => string
  readonly acceptedKey?: AcceptedKey | undefined
  readonly users: S3Users
  /** Returns the cluster's host names, for virtual-hosted-style requests. */
  readonly hosts: () => readonly string[]
  readonly hasTls: boolean
  readonly dayMs: number
  readonly rules: RuleCache
  readonly counts: RequestCounts
  /** Called when an upload fails with a server error rather than a client error. */
  readonly onRefusedUpload?: (code: string) => void
}

type AcceptedRequest = { readonly request: S3Request; readonly proof: SignedBy }

/** Verifies a request's signature, and finds its user. */
function authenticate(
  context: ObjectsContext,
  findSecret: FindSecret,
  request: HttpRequest,
): Result<AcceptedRequest, S3Error> {
  const { world, users } = context
  const target = targetOf(request)
  const signature = readSignature(request, target)
  if (!signature.ok) return signature
  const { keyId } = signature.value
  const inTime = checkTime(signature.value, world.clock.wallMs())
  if (!inTime.ok && context.clockReadings?.().some((nowMs) => checkTime(signature.value, nowMs).ok) !== true)
    return inTime
  const signed = findSecret(signature.value, (key) => checkSignature(request, target, signature.value, key))
  // An access key id not in Skein's format suggests credentials for another service, so report an unknown key, not a
  // bad signature.
  if (!signed.ok) return isKeyId(keyId) ? signed : NO_KEY
  const comparable = checkPayload(signature.value)
  if (!comparable.ok) return comparable
  const user = userOf(users, keyId)
  if (!user.ok) return user
  const untilMs = world.clock.monotonicMs() + OPERATION_TIMEOUT_MS
  const req = parseRequest(request, target, context.hasTls, { accessKey: keyId, user: user.value, untilMs })
  return req.ok ? ok({ request: req.value, proof: { signature: signature.value, secret: signed.value } }) : req
}

export function createObjectService(context: ObjectsContext): ObjectService {
  const { world, blobs, users, quota } = context
  const unrestricted = operationContextOf(context)
  const { store, digests } = unrestricted
  const held: BodyMemory = { bytes: 0 }

  const storeOf = ({ accessKey, user }: S3Request): Store => authorizedStore(store, users, accessKey, user)
  const contextFor = (req: S3Request): OperationContext => ({ ...unrestricted, store: storeOf(req) })
  const findSecret = createFindSecret(context.secretOf, context.acceptedKey)
  const accept = (request: HttpRequest): Result<AcceptedRequest, S3Error> => authenticate(context, findSecret, request)

  const execute = (
    { request: req, proof }: AcceptedRequest,
    { out, named }: CountedRequest,
    sending: Responder,
  ): HttpExchange => {
    const chosen = routeRequest(req)
    if (!chosen.ok) return respondEarly(world, sending.reply, chosen)
    const found = chosen.value
    named(operationName(found, req.method))
    const operationContext = contextFor(req)
    const limitBytes = MAX_BYTES[found.body]
    // An oversized CreateBucket body is really a virtual-hosted-style PutObject to an unrecognized host.
    const isObject = found.body === 'configuration' && req.isHostUnclear === true
    const excess = isObject ? NO_BUCKET_NAMED : tooLarge(limitBytes)
    const isStreamed = isAwsChunked(proof.signature.payload)
    const announced = Number(req.fields.get(isStreamed ? 'x-amz-decoded-content-length' : 'content-length') ?? 0)
    if (announced > limitBytes) return respondEarly(world, sending.reply, excess)
    const isContent = found.body === 'content' || found.body === 'part'
    const target = isContent ? blobs : undefined
    let isDisconnected = false
    let hasResponded = false
    const cancellable: S3Request = { ...req, isCancelled: () => isDisconnected }
    const reply: Reply = (result) => {
      upload.end()
      if (!result.ok && result.error.code === 'NoSuchBucket' && !hasResponded)
        return restoringError(operationContext.store, req, (reason) => {
          if (!hasResponded) sending.reply(reason ?? result)
          hasResponded = true
        })
      // Respond only once: the S3 operation and the precondition check made before the body can both complete.
      if (!hasResponded) sending.reply(result)
      if (!hasResponded && isContent && !result.ok && STATUS_OF[result.error.code] >= 500)
        context.onRefusedUpload?.(result.error.code)
      hasResponded = true
    }
    const upload = createBodyReceiver(
      {
        clock: world.clock,
        held,
        out,
        blobs: target,
        inlineBytes: found.body === 'content' ? quota.inlineBytes() : 0,
        limitBytes,
        excess,
      },
      (onContent) =>
        createBodyVerifier(found.body === 'parts' ? withoutChecksums(req) : req, proof, digests, {
          needed: found.body === 'part' ? checksumIn(req) : undefined,
          onContent,
        }),
      (content) => {
        if (!content.ok) return reply(content)
        // Restart the request's timeout: receiving the body may have used it up.
        const now = withFreshDeadline(world, cancellable)
        if (found.body === 'none') return whenWritable(out, () => found.run(operationContext, now, reply))
        return found.run(operationContext, now, content.value, reply)
      },
    )
    const requestBody = (): void => {
      upload.begin()
      out.sendContinue()
    }
    const isLarge = isContent && announced > PRECHECK_BYTES
    const hasPrecheck = found.body !== 'none' && found.body !== 'configuration'
    const waits = hasPrecheck && req.fields.get('expect')?.toLowerCase() === '100-continue'
    world.endOfTurn(() => {
      if (waits || isLarge)
        precheckWrite(operationContext, cancellable, (allowed) => (allowed.ok ? requestBody() : reply(allowed)))
      else requestBody()
    })
    return {
      ...upload,
      readTimeoutMs: CLIENT_READ_TIMEOUT_MS,
      onWritable: sending.onWritable,
      onCancel() {
        isDisconnected = true
        upload.onCancel()
        sending.stop()
      },
    }
  }

  const serve = (request: HttpRequest, counted: CountedRequest): HttpExchange => {
    const sending = counted.answering(createResponder(world, request, counted.out))
    if (isPreflight(request)) return respondEarly(world, sending.reply, ok(answerPreflight(request)))
    const accepted = accept(request)
    if (accepted !== USER_NOT_YET_KNOWN) return route(accepted, counted, sending)
    // Another server has just signed for a new user, and a browser does not retry a presigned URL.
    const waiting = bufferExchange(counted.out)
    users.catchUp(world.clock.monotonicMs() + OPERATION_TIMEOUT_MS, () =>
      waiting.attach(route(accept(request), counted, sending)),
    )
    return waiting
  }

  const route = (
    accepted: Result<AcceptedRequest, S3Error>,
    counted: CountedRequest,
    sending: Responder,
  ): HttpExchange => {
    if (!accepted.ok) return respondEarly(world, sending.reply, accepted)
    const { request: req, proof } = accepted.value
    const host = classifyHost(req.fields.get('host'), context.hosts)
    // A server presigns only path-style URLs, even for a host whose first label is also the name of a bucket.
    if (host === 'cluster' || isDownloadKeyId(req.accessKey)) return execute(accepted.value, counted, sending)
    const inPath = { ...req, isHostUnclear: true }
    if (host === 'unknown') return execute({ request: inPath, proof }, counted, sending)
    const waiting = bufferExchange(counted.out)
    resolveHostBucket(storeOf(req), req, host.bucket, (bucket) => {
      const named = bucket.ok ? bucket.value : undefined
      const resolved = !bucket.ok ? bucket : named === undefined ? ok(inPath) : withBucket(req, named)
      const handler = resolved.ok
        ? execute({ request: resolved.value, proof }, counted, sending)
        : respondEarly(world, sending.reply, resolved)
      waiting.attach(handler)
    })
    return waiting
  }

  return {
    isFor: (request) => isSigned(request) || isPreflight(request),
    open(request, out) {
      const counted = context.counts.begin(out)
      return counted.exchange(serve(request, counted))
    },
    unsigned: createUnsignedService({
      ...context,
      operating: unrestricted,
      held,
      openForms: new Set(),
      findSecret,
      contextFor,
    }),
  }
}

/** The context of an operation, before its store is restricted to the request's user. */
function operationContextOf(context: ObjectsContext): OperationContext {
  const { world, store, blobs, quota, dayMs, rules } = context
  return {
    clock: world.clock,
    random: world.random,
    digests: digestsOf(world),
    store: { ...store, read: shareReads(world, store.read) },
    blobs,
    quota,
    versionedBuckets: createVersionedBuckets(),
    objectLocks: createObjectLocks(),
    dayMs,
    rules,
  }
}

function createUnsignedService(context: AnonymousContext & FormContext): UnsignedObjectService {
  /** A page needs a preflight to watch the progress of a form, or to read with conditions. */
  const isUnsignedPreflight = (request: HttpRequest): boolean => {
    const method = preflightMethod(request)
    if (method === 'POST') return isFormPath(request)
    return method === 'GET' || method === 'HEAD'
  }
  return {
    isBucketHost: (host) => bucketInHost(host, context.hosts) !== undefined,
    read: (request, out, notFound) => openAnonymousRead(context, request, out, notFound),
    isFor: (request) => isFormUpload(request) || isUnsignedPreflight(request),
    open(request, out) {
      const counted = context.counts.begin(out)
      const sending = counted.answering(createResponder(context.world, request, counted.out))
      return counted.exchange(
        isFormUpload(request)
          ? openFormUpload(context, request, counted, sending)
          : respondEarly(context.world, sending.reply, ok(answerPreflight(request))),
      )
    },
  }
}
