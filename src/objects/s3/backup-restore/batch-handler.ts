/** Receives and validates the stream of a batched restore (`restore-batch.ts`). */
import { EMPTY, err, failure, latin1, ok } from '../../../platform/base/index.ts'
import type { AnyFailure, Failure, Result } from '../../../platform/base/index.ts'
import { toStatus } from '../../../api/etcd/index.ts'
import type { StreamHandler } from '../../../api/listener/index.ts'
import { GRPC_STATUS } from '../../../protocol/http/index.ts'
import type { BatchedObject, RestoreBatch } from '../../../protocol/wire/index.ts'
import {
  BATCH_LIMITS,
  BATCH_RESULTS,
  BATCHED_OBJECTS,
  batchedBytes,
  RESTORE_BATCH,
} from '../../../protocol/wire/index.ts'
import { decodeObjectHead } from '../../metadata/index.ts'
import { failureOf } from '../admin-handlers.ts'
import type { S3Error } from '../errors.ts'
import { MAX_KEY_BYTES } from '../request.ts'
import { isRandomId } from './pins.ts'
import { restoreBatch, type BatchContext, type SmallObject } from './restore-batch.ts'

const NO_PIN = failure('invalid-request', 'the first message of a batched restore must name a backup pin')
const TOO_LARGE = failure(
  'request-too-large',
  `a batched restore takes 1 to ${BATCH_LIMITS.objects} objects, with at most ${BATCH_LIMITS.bytes} bytes`,
)
const NOT_SMALL = failure(
  'invalid-request',
  'a batched object must have a key, and the content that its head describes',
)

function smallObjectOf({ bucket, key, head: encoded, content }: BatchedObject): Result<SmallObject> {
  const head = decodeObjectHead(encoded)
  if (!head.ok) return head
  // Content of another length than its head says would be read as a pointer.
  const hasContent = !head.value.isMarker && head.value.sizeBytes === content.length
  const fits = key.length > 0 && key.length <= MAX_KEY_BYTES && content.length <= BATCH_LIMITS.objectBytes
  return hasContent && fits ? ok({ bucket, key: latin1(key), head: head.value, content }) : err(NOT_SMALL)
}

/** The metadata store fails with S3 errors, and the blob store with failures. */
const asFailure = (error: AnyFailure): Failure =>
  'retryable' in error ? (error as Failure) : failureOf(error as S3Error)

export const restoreBatchHandler =
  (context: BatchContext): StreamHandler =>
  (call) => {
    let request: RestoreBatch | undefined
    let objects: SmallObject[] = []
    let sizeBytes = 0
    let isReceiving = true

    const fail = (reason: Failure): void => {
      isReceiving = false
      objects = []
      call.finish(toStatus(reason))
    }
    const begin = (message: Uint8Array): void => {
      const header = RESTORE_BATCH.decode(message)
      if (!header.ok) return fail(header.error)
      if (!isRandomId(header.value.hold)) return fail(NO_PIN)
      request = header.value
      return undefined
    }
    const add = (message: Uint8Array): void => {
      const received = BATCHED_OBJECTS.decode(message)
      if (!received.ok) return fail(received.error)
      for (const batched of received.value.objects) {
        const object = smallObjectOf(batched)
        if (!object.ok) return fail(object.error)
        sizeBytes += batchedBytes(batched)
        if (objects.push(object.value) > BATCH_LIMITS.objects || sizeBytes > BATCH_LIMITS.bytes) return fail(TOO_LARGE)
      }
      return void call.send(EMPTY)
    }
    return {
      onMessage(message) {
        if (isReceiving) (request === undefined ? begin : add)(message)
      },
      onHalfClose() {
        if (!isReceiving) return undefined
        if (request === undefined || objects.length === 0) return fail(request === undefined ? NO_PIN : TOO_LARGE)
        isReceiving = false
        return restoreBatch(context, request, objects, (results) => {
          if (!results.ok) return fail(asFailure(results.error))
          call.send(BATCH_RESULTS.encode({ results: results.value }))
          return call.finish({ code: GRPC_STATUS.ok, message: '' })
        })
      },
      onWritable() {},
      onCancel: () => void (isReceiving = false),
    }
  }
