/**
 * PostObject: an upload from an HTML form. The request is unsigned, and the signed policy among its fields authenticates
 * it. Nothing is stored or looked up before that signature is verified. From then on it is a PutObject by the policy's
 * access key.
 */
import { invariant, ok, type Result } from '../../../platform/base/index.ts'
import type { HttpExchange, HttpRequest } from '../../../protocol/http/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { isKeyId } from '../access-keys.ts'
import { provisionalUserOf, type S3Users } from '../authorization.ts'
import { restoringError } from '../backup-restore/restoring-bucket.ts'
import { createBodyVerifier, type BodyVerifier, type SignedBy } from '../body-verifier.ts'
import { NO_BUCKET_NAMED } from '../buckets.ts'
import type { OperationContext } from '../context.ts'
import { s3Error, STATUS_OF, type S3Error } from '../errors.ts'
import { NO_KEY } from '../guard.ts'
import { putObject } from '../objects.ts'
import { ANONYMOUS_ACCESS_KEY, isBucketName, parseRequest, withFreshDeadline, type S3Request } from '../request.ts'
import { createBodyReceiver, MAX_PART_BYTES, SLOW_DOWN, tooLarge, type BodyMemory } from '../request-body.ts'
import type { CountedRequest } from '../request-metrics.ts'
import { respondEarly, type Responder } from '../responder.ts'
import type { Reply } from '../response.ts'
import { CLIENT_READ_TIMEOUT_MS } from '../send-content.ts'
import { checkFormSignature, readFormSignature, targetOf } from '../sigv4.ts'
import { bucketInHost } from '../virtual-host.ts'
import { precheckWrite } from '../write-unversioned.ts'
import { asPutObject, effectiveFields, successResponse, type FormFields } from './form-fields.ts'
import { boundaryOf, FormParser, type Form } from './form-parser.ts'
import { checkFields, EXPIRED, parsePostPolicy, type PostPolicy } from './post-policy.ts'
import type { FindSecret } from '../signing-keys.ts'

/**
 * The limit on forms in progress, each of which has a parser's buffer. It is apart from the memory of request bodies,
 * which unauthenticated clients must not be able to use up.
 */
const MAX_OPEN_FORMS = 1_024

export type FormContext = {
  readonly world: World
  readonly users: S3Users
  readonly hosts: () => readonly string[]
  readonly hasTls: boolean
  readonly blobs: OperationContext['blobs']
  readonly quota: OperationContext['quota']
  readonly held: BodyMemory
  readonly openForms: Set<object>
  readonly clockReadings?: () => readonly number[]
  readonly findSecret: FindSecret
  readonly contextFor: (req: S3Request) => OperationContext
  readonly onRefusedUpload?: (code: string) => void
}

/** A form whose signature and fields are verified. */
type AcceptedForm = {
  readonly req: S3Request
  readonly fields: FormFields
  readonly policy: PostPolicy
  readonly proof: SignedBy
}

/** Whether a form can be posted to this path: `/BUCKET`, or `/` on a bucket's host name. */
export const isFormPath = (request: HttpRequest): boolean => /^\/(?:[^/]+\/?)?$/.test(targetOf(request).path)

export const isFormUpload = (request: HttpRequest): boolean =>
  request.method === 'POST' &&
  /^multipart\/form-data[ \t]*(?:;|$)/i.test(request.fields.get('content-type') ?? '') &&
  isFormPath(request)

function parseFormRequest({ hosts, hasTls }: FormContext, request: HttpRequest): Result<S3Request, S3Error> {
  const caller = { accessKey: ANONYMOUS_ACCESS_KEY, user: undefined, untilMs: 0 }
  const req = parseRequest(request, targetOf(request), hasTls, caller)
  if (!req.ok) return req
  const bucket = req.value.bucket || (bucketInHost(request.fields.get('host'), hosts) ?? '')
  return isBucketName(bucket) ? ok({ ...req.value, bucket }) : NO_BUCKET_NAMED
}

function acceptForm(context: FormContext, post: S3Request, form: Form): Result<AcceptedForm, S3Error> {
  const signature = readFormSignature(form.fields)
  if (!signature.ok) return signature
  const { keyId } = signature.value
  if (!isKeyId(keyId)) return NO_KEY
  const document = form.fields.get('policy') ?? ''
  const signed = context.findSecret(signature.value, (key) => checkFormSignature(document, signature.value, key))
  if (!signed.ok) return signed
  const policy = parsePostPolicy(document)
  if (!policy.ok) return policy
  const readings = [context.world.clock.wallMs(), ...(context.clockReadings?.() ?? [])]
  if (readings.every((nowMs) => nowMs > policy.value.expiresMs)) return EXPIRED
  const user = provisionalUserOf(context.users, keyId)
  if (!user.ok) return user
  const fields = effectiveFields(form, post.bucket)
  if (!fields.ok) return fields
  const req = asPutObject({ ...post, accessKey: keyId, user: user.value }, fields.value)
  if (!req.ok) return req
  const allowed = checkFields(policy.value, fields.value)
  if (!allowed.ok) return allowed
  return ok({
    req: req.value,
    fields: fields.value,
    policy: policy.value,
    proof: { signature: signature.value, secret: signed.value },
  })
}

/** Emits the file of a form body, once `accept` has verified the fields, and enforces the policy's size range on it. */
function createFormVerifier(
  boundary: string,
  accept: (form: Form) => Result<{ readonly policy: PostPolicy; readonly verifier: BodyVerifier }, S3Error>,
): BodyVerifier {
  let file: { readonly policy: PostPolicy; readonly verifier: BodyVerifier } | undefined
  let sizeBytes = 0
  const parser = new FormParser(boundary, {
    onFile(form) {
      const accepted = accept(form)
      if (!accepted.ok) return accepted
      file = accepted.value
      return ok()
    },
    onContent(bytes) {
      invariant(file !== undefined, 'form-accepted', 'content arrives before the form is accepted')
      sizeBytes += bytes.length
      const { maxBytes } = file.policy
      if (sizeBytes > maxBytes) return s3Error('EntityTooLarge', `The policy allows at most ${maxBytes} bytes.`)
      return file.verifier.push(bytes)
    },
  })
  return {
    push: (bytes) => parser.push(bytes),
    end() {
      const complete = parser.end()
      if (!complete.ok) return complete
      invariant(file !== undefined, 'form-accepted', 'a form is complete without being accepted')
      const { minBytes } = file.policy
      if (sizeBytes < minBytes) return s3Error('EntityTooSmall', `The policy requires at least ${minBytes} bytes.`)
      return file.verifier.end()
    },
  }
}

/** Starts a POST upload, and returns the handlers for its body. */
export function openFormUpload(
  context: FormContext,
  request: HttpRequest,
  counted: CountedRequest,
  sending: Responder,
): HttpExchange {
  counted.named('PostObject')
  const { world, openForms } = context
  const post = parseFormRequest(context, request)
  if (!post.ok) return respondEarly(world, sending.reply, post)
  const boundary = boundaryOf(request.fields.get('content-type') ?? '')
  if (!boundary.ok) return respondEarly(world, sending.reply, boundary)
  if (openForms.size >= MAX_OPEN_FORMS) return respondEarly(world, sending.reply, SLOW_DOWN)
  openForms.add(request)
  let accepted: AcceptedForm | undefined
  let isComplete = false
  let isDisconnected = false
  let hasResponded = false

  const reply: Reply = (result) => {
    upload.end()
    openForms.delete(request)
    if (hasResponded) return undefined
    hasResponded = true
    if (result.ok || accepted === undefined) return sending.reply(result)
    if (STATUS_OF[result.error.code] >= 500) context.onRefusedUpload?.(result.error.code)
    if (result.error.code !== 'NoSuchBucket') return sending.reply(result)
    const req = withFreshDeadline(world, accepted.req)
    return restoringError(context.contextFor(req).store, req, (reason) => sending.reply(reason ?? result))
  }
  const verify = (onContent: (bytes: Uint8Array) => void): BodyVerifier =>
    createFormVerifier(boundary.value, (form) => {
      const result = acceptForm(context, post.value, form)
      if (!result.ok) return result
      accepted = result.value
      const { req, policy, proof } = accepted
      const operationContext = context.contextFor(req)
      // Stop a long upload early if its key is revoked. Once the body is whole, only the write may answer.
      world.endOfTurn(() => {
        if (isComplete || isDisconnected || hasResponded) return
        precheckWrite(operationContext, withFreshDeadline(world, req), (allowed) => {
          if (!allowed.ok && !isComplete) reply(allowed)
        })
      })
      return ok({
        policy,
        verifier: createBodyVerifier(req, proof, operationContext.digests, { needed: undefined, onContent }),
      })
    })
  const { held, blobs, quota } = context
  const limits = { inlineBytes: quota.inlineBytes(), limitBytes: MAX_PART_BYTES, excess: tooLarge(MAX_PART_BYTES) }
  const upload = createBodyReceiver(
    { clock: world.clock, held, out: counted.out, blobs, ...limits },
    verify,
    (content) => {
      if (!content.ok) return reply(content)
      invariant(accepted !== undefined, 'form-accepted', 'a form is stored without being accepted')
      const { fields } = accepted
      const req = withFreshDeadline(world, { ...accepted.req, isCancelled: () => isDisconnected })
      return putObject(context.contextFor(req), req, content.value, (stored) =>
        reply(stored.ok ? ok(successResponse(req, fields, stored.value.fields ?? [])) : stored),
      )
    },
  )
  world.endOfTurn(() => {
    upload.begin()
    counted.out.sendContinue()
  })
  return {
    ...upload,
    readTimeoutMs: CLIENT_READ_TIMEOUT_MS,
    onBodyEnd() {
      isComplete = true
      upload.onBodyEnd()
    },
    onCancel() {
      isDisconnected = true
      openForms.delete(request)
      upload.onCancel()
      sending.stop()
    },
  }
}
