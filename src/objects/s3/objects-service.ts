/**
 * The S3 HTTP service: verifies the signature, receives the body, runs the operation and responds. A request that is
 * certain to fail is rejected before its body arrives, and before `100 Continue`.
 */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Blobs } from '../../storage/blobs/index.ts'
import type { HttpExchange, HttpRequest } from '../../protocol/http/index.ts'
import type { HttpOutput, ObjectService } from '../../api/listener/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { FileUsers } from './access.ts'
import { storeFor, userOf } from './access.ts'
import { isKeyId } from './access-keys.ts'
import type { Reply } from './answer.ts'
import type { Answering } from './answering.ts'
import { answered, replying } from './answering.ts'
import type { Ask } from './ask.ts'
import { askOf, PATIENCE_MS, renewed, withBucket } from './ask.ts'
import { NO_BUCKET_NAMED } from './buckets.ts'
import type { Proof } from './content.ts'
import { checkPayload, comparing, withoutChecksums } from './content.ts'
import { answerPreflight, isPreflight } from './cors.ts'
import { digestsOf } from './digests.ts'
import { isFramed } from './chunked.ts'
import { NO_KEY } from './guard.ts'
import { judgeHost, readHost } from './host-bucket.ts'
import { operationName } from './operation-names.ts'
import { operationOf } from './operations.ts'
import type { Problem } from './problem.ts'
import { STATUS_OF } from './problem.ts'
import { whyMissing } from './saving/closed-bucket.ts'
import type { CountedRequest, RequestCounts } from './request-figures.ts'
import { checkSignature, checkTime, isSigned, readSignature, targetOf } from './signature.ts'
import { READING_MS } from './sending.ts'
import type { BodyMemory } from './upload.ts'
import { createUpload, MAX_PART_BYTES, tooLarge } from './upload.ts'
import { checksumIn } from './uploads/records.ts'
import type { KnownRules } from './rules/known-rules.ts'
import type { Context } from './service-types.ts'
import { rememberKept } from './versions/kept-buckets.ts'
import { createLines } from './versions/lines.ts'
import { waitingFor } from './waiting.ts'
import { foresee } from './writing.ts'
import type { Store } from './store.ts'

/** Size limits by kind of body. `text` is XML, such as a DeleteObjects list. */
const MAX_BYTES = {
  content: MAX_PART_BYTES,
  part: MAX_PART_BYTES,
  text: 2_097_152,
  parts: 2_097_152,
  configuration: 65_536,
  none: 65_536,
} as const
/** Uploads larger than this have their access and preconditions checked before the body is read. */
const EARLY_BYTES = 1_048_576
/** Larger objects go into blobs: inline content passes through the leader and is written twice on each server. */
const MAX_INLINE_BYTES = 65_536

export type ObjectsContext = {
  readonly world: World
  readonly store: Store
  readonly blobs: Blobs
  /** Objects up to this size are stored inline in the object metadata space. */
  readonly inlineBytes?: number
  readonly secretOf: (id: string) => string
  readonly users: FileUsers
  /** Returns the cluster's host names, for virtual-hosted-style requests. */
  readonly hosts: () => readonly string[]
  readonly hasTls: boolean
  readonly needVersions: Context['needVersions']
  readonly dayMs: number
  readonly rules: KnownRules
  readonly counts: RequestCounts
  /** Called when an upload fails with a server error rather than a client error. */
  readonly onRefusedUpload?: (code: string) => void
}

type AcceptedRequest = { readonly ask: Ask; readonly proof: Proof }

export function createObjectService(context: ObjectsContext): ObjectService {
  const { world, store, blobs, users, inlineBytes = MAX_INLINE_BYTES } = context
  const digests = digestsOf(world)
  const held: BodyMemory = { bytes: 0 }
  const versions = {
    kept: rememberKept(),
    lines: createLines(),
    dayMs: context.dayMs,
    rules: context.rules,
    needVersions: context.needVersions,
  }

  const storeOf = ({ accessKey, user }: Ask): Store => storeFor(store, users, accessKey, user)

  const accept = (request: HttpRequest): Result<AcceptedRequest, Problem> => {
    const target = targetOf(request)
    const signature = readSignature(request, target)
    if (!signature.ok) return signature
    const { keyId } = signature.value
    const inTime = checkTime(signature.value, world.clock.wallMs())
    if (!inTime.ok) return inTime
    const secret = context.secretOf(keyId)
    const signed = checkSignature(request, target, signature.value, secret)
    // A key id in a foreign format suggests that the user configured credentials for another service.
    if (!signed.ok) return isKeyId(keyId) ? signed : NO_KEY
    const comparable = checkPayload(signature.value)
    if (!comparable.ok) return comparable
    const user = userOf(users, keyId)
    if (!user.ok) return user
    const untilMs = world.clock.monotonicMs() + PATIENCE_MS
    const ask = askOf(request, target, context.hasTls, { accessKey: keyId, user: user.value, untilMs })
    return ask.ok ? ok({ ask: ask.value, proof: { signature: signature.value, secret } }) : ask
  }

  const carryOut = (
    { ask, proof }: AcceptedRequest,
    { out, named }: CountedRequest,
    sending: Answering,
  ): HttpExchange => {
    const chosen = operationOf(ask)
    if (!chosen.ok) return answered(world, sending.reply, chosen)
    const found = chosen.value
    named(operationName(found, ask.method))
    const { clock, random } = world
    const operating = { clock, random, digests, store: storeOf(ask), blobs, ...versions }
    const limitBytes = MAX_BYTES[found.body]
    // An oversized CreateBucket body is really a virtual-hosted-style PutObject to an unrecognized host.
    const isObject = found.body === 'configuration' && ask.isHostUnclear === true
    const excess = isObject ? NO_BUCKET_NAMED : tooLarge(limitBytes)
    const isStreamed = isFramed(proof.signature.payload)
    const announced = Number(ask.fields.get(isStreamed ? 'x-amz-decoded-content-length' : 'content-length') ?? 0)
    if (announced > limitBytes) return answered(world, sending.reply, excess)
    const isContent = found.body === 'content' || found.body === 'part'
    const target = isContent ? blobs : undefined
    let isGone = false
    let isAnswered = false
    const asked: Ask = { ...ask, isGone: () => isGone }
    const answer: Reply = (result) => {
      upload.end()
      if (!result.ok && result.error.code === 'NoSuchBucket' && !isAnswered)
        return whyMissing(operating.store, ask, (why) => {
          if (!isAnswered) sending.reply(why ?? result)
          isAnswered = true
        })
      // Respond only once: the operation and the early precondition check can both complete.
      if (!isAnswered) sending.reply(result)
      if (!isAnswered && isContent && !result.ok && STATUS_OF[result.error.code] >= 500)
        context.onRefusedUpload?.(result.error.code)
      isAnswered = true
    }
    const upload = createUpload(
      {
        clock: world.clock,
        held,
        out,
        blobs: target,
        inlineBytes: found.body === 'part' ? 0 : inlineBytes,
        limitBytes,
        excess,
      },
      (onContent) =>
        comparing(found.body === 'parts' ? withoutChecksums(ask) : ask, proof, digests, {
          needed: found.body === 'part' ? checksumIn(ask) : undefined,
          onContent,
        }),
      (content) => {
        if (!content.ok) return answer(content)
        // Restart the timeout: receiving the body may have used it up.
        const now = renewed(world, asked)
        if (found.body === 'none') return whenRoom(out, () => found.run(operating, now, answer))
        return found.run(operating, now, content.value, answer)
      },
    )
    const askForBody = (): void => {
      upload.begin()
      out.askForBody()
    }
    const isLarge = isContent && announced > EARLY_BYTES
    const isJudged = found.body !== 'none' && found.body !== 'configuration'
    const waits = isJudged && ask.fields.get('expect')?.toLowerCase() === '100-continue'
    world.endOfTurn(() => {
      if (waits || isLarge) foresee(operating, asked, (allowed) => (allowed.ok ? askForBody() : answer(allowed)))
      else askForBody()
    })
    return {
      ...upload,
      readingMs: READING_MS,
      onWritable: sending.onWritable,
      onCancel() {
        isGone = true
        upload.onCancel()
        sending.stop()
      },
    }
  }

  const serve = (request: HttpRequest, counted: CountedRequest): HttpExchange => {
    const { out } = counted
    const sending = counted.answering(replying(world, request, out))
    if (isPreflight(request)) return answered(world, sending.reply, ok(answerPreflight(request)))
    const accepted = accept(request)
    if (!accepted.ok) return answered(world, sending.reply, accepted)
    const { ask, proof } = accepted.value
    const host = readHost(ask.fields.get('host'), context.hosts)
    if (host === 'cluster') return carryOut(accepted.value, counted, sending)
    const inPath = { ...ask, isHostUnclear: true }
    if (host === 'unknown') return carryOut({ ask: inPath, proof }, counted, sending)
    const waiting = waitingFor(out)
    judgeHost(storeOf(ask), ask, host.bucket, (bucket) => {
      const named = bucket.ok ? bucket.value : undefined
      const meant = !bucket.ok ? bucket : named === undefined ? ok(inPath) : withBucket(ask, named)
      const taker = meant.ok
        ? carryOut({ ask: meant.value, proof }, counted, sending)
        : answered(world, sending.reply, meant)
      waiting.go(taker)
    })
    return waiting
  }

  return {
    isFor: (request) => isSigned(request) || isPreflight(request),
    open(request, out) {
      const counted = context.counts.begin(out)
      return counted.exchange(serve(request, counted))
    },
  }
}

/** Backpressure: waits until the client has read most of its earlier responses. */
function whenRoom(out: HttpOutput, run: () => void): void {
  if (out.hasRoom(() => whenRoom(out, run))) run()
}
